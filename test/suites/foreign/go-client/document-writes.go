// The writes and watches of `npm run bench -- documents`. Each returns its number of documents.
package main

import (
	"context"
	"hash/crc32"
	"math/rand/v2"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// write stores a version of each document, in that order. Like the API server, it guards each put
// with the revision that it knows, which is 0 for a new key.
func (store *documentStore) write(ctx context.Context, order []int, version int) {
	concurrently(documentClients, func(at int) bool {
		if at >= len(order) {
			return false
		}
		n := order[at]
		key, value := store.keys[n], store.value(n, version)
		isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "=", store.current[n].revision)
		response := must(store.client.Txn(ctx).If(isUnchanged).Then(clientv3.OpPut(key, string(value))).Else(clientv3.OpGet(key)).Commit())
		require(response.Succeeded, "the guard of %s failed", key)
		store.current[n] = documentVersion{response.Header.Revision, crc32.Checksum(value, castagnoli)}
		return true
	})
}

func (store *documentStore) shuffled(seed uint64) []int {
	return rand.New(rand.NewPCG(seed, 0)).Perm(store.count)
}

func (store *documentStore) fill(ctx context.Context) int {
	store.write(ctx, store.shuffled(1), 1)
	return store.count
}

// update ends when the watcher has received the last event.
func (store *documentStore) update(ctx context.Context) int {
	store.previous = slices.Clone(store.current)
	store.beforeUpdates = must(store.client.Get(ctx, documentsPrefix)).Header.Revision
	events := store.watchUpdates(ctx)
	written := make(chan struct{})
	go func() {
		store.write(ctx, store.shuffled(2)[:store.updates], 2)
		close(written)
	}()
	seen := store.receiveUpdates(events)
	<-written
	return store.verifyUpdates(seen)
}

// catchUp reads the same events again, from the history.
func (store *documentStore) catchUp(ctx context.Context) int {
	return store.verifyUpdates(store.receiveUpdates(store.watchUpdates(ctx)))
}

func (store *documentStore) watchUpdates(ctx context.Context) clientv3.WatchChan {
	return store.client.Watch(ctx, documentsPrefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(store.beforeUpdates+1))
}

// receiveUpdates verifies the order and prev_kv, and returns the new version of each document. An
// event may arrive before the response to its write, so verifyUpdates compares those afterwards.
func (store *documentStore) receiveUpdates(events clientv3.WatchChan) map[int]documentVersion {
	seen := make(map[int]documentVersion, store.updates)
	for len(seen) < store.updates {
		response, isOpen := <-events
		require(isOpen && response.Err() == nil, "the watch ended after %d events: %v", len(seen), response.Err())
		for _, event := range response.Events {
			n, isKnown := slices.BinarySearch(store.keys, string(event.Kv.Key))
			require(isKnown, "an event has the unknown key %q", event.Kv.Key)
			requireCount("an event's revision", int(event.Kv.ModRevision), int(store.beforeUpdates)+len(seen)+1)
			store.verify(event.PrevKv, n, store.previous[n])
			seen[n] = documentVersion{event.Kv.ModRevision, crc32.Checksum(event.Kv.Value, castagnoli)}
		}
	}
	return seen
}

func (store *documentStore) verifyUpdates(seen map[int]documentVersion) int {
	for n, version := range seen {
		require(version == store.current[n], "the event of %s has %v, but %v was written", store.keys[n], version, store.current[n])
	}
	return len(seen)
}

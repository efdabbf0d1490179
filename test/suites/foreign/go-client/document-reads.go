// The reads of `npm run bench -- documents`. Each returns the number of documents that it read.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const pageDocuments = 500

// repeated runs a read at least once, and never stops one midway.
func (store *documentStore) repeated(read func(context.Context) int) func(context.Context) int {
	return func(ctx context.Context) int {
		end := time.Now().Add(store.length)
		done := read(ctx)
		for time.Now().Before(end) {
			done += read(ctx)
		}
		return done
	}
}

// verifyList expects consecutive documents from first on, and returns the number of the next one.
func (store *documentStore) verifyList(kvs []*mvccpb.KeyValue, first int) int {
	require(first+len(kvs) <= store.count, "a list continues past the last of %d documents", store.count)
	for at, kv := range kvs {
		store.verify(kv, first+at, store.current[first+at])
	}
	return first + len(kvs)
}

func requireCount(what string, got, expected int) int {
	require(got == expected, "%s is %d, but should be %d", what, got, expected)
	return got
}

func (store *documentStore) listNamespaces(ctx context.Context) int {
	order := rand.New(rand.NewPCG(1, 1)).Perm(store.namespaces)
	lists := 0
	return store.repeated(func(ctx context.Context) int {
		namespace := order[lists%len(order)]
		lists++
		first := store.firstOf(namespace)
		response := must(store.client.Get(ctx, namespacePrefix(namespace), clientv3.WithPrefix()))
		store.verifyList(response.Kvs, first)
		return requireCount("the length of a namespace's list", len(response.Kvs), store.firstOf(namespace+1)-first)
	})(ctx)
}

// listInPages reads all pages at the revision of the first, as the API server does.
func (store *documentStore) listInPages(ctx context.Context) int {
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(documentsPrefix))
	next, key, revision := 0, documentsPrefix, int64(0)
	for next < store.count {
		page := must(store.client.Get(ctx, key, end, clientv3.WithLimit(pageDocuments), clientv3.WithRev(revision)))
		requireCount("a page's count", int(page.Count), store.count-next)
		requireCount("the length of a page", len(page.Kvs), min(pageDocuments, store.count-next))
		next = store.verifyList(page.Kvs, next)
		require(page.More == (next < store.count), "a page has more=%t after %d documents", page.More, next)
		key = store.keys[next-1] + "\x00"
		if revision == 0 {
			revision = page.Header.Revision
		}
	}
	return next
}

func (store *documentStore) listAsStream(ctx context.Context) int {
	// The limit that clientv3 sets for its own calls.
	stream := must(openRangeStream(ctx, store.client, documentsPrefix, grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	for next := 0; ; {
		chunk, err := stream.Recv()
		if err == io.EOF {
			return requireCount("the length of the streamed list", next, store.count)
		}
		next = store.verifyList(must(chunk, err).GetRangeResponse().GetKvs(), next)
	}
}

func (store *documentStore) listKeys(ctx context.Context) int {
	response := must(store.client.Get(ctx, documentsPrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly()))
	requireCount("the length of the keys-only list", len(response.Kvs), store.count)
	for n, kv := range response.Kvs {
		// The checksum of an empty value is 0.
		store.verify(kv, n, documentVersion{revision: store.current[n].revision})
	}
	return store.count
}

func (store *documentStore) randomGets(clients int) func(context.Context) int {
	return func(ctx context.Context) int {
		end := time.Now().Add(store.length)
		var done atomic.Int64
		concurrently(clients, func(int) bool {
			n := rand.IntN(store.count)
			response := must(store.client.Get(ctx, store.keys[n]))
			done.Add(int64(requireCount("the number of key-values of a get", len(response.Kvs), 1)))
			store.verifyList(response.Kvs, n)
			return time.Now().Before(end)
		})
		return int(done.Load())
	}
}

// backup discards the snapshot. Hashing it here would measure the client, and would cost the server
// with the larger file more.
func (store *documentStore) backup(ctx context.Context) int {
	store.copySnapshot(ctx, io.Discard)
	return store.count
}

// verifyBackup takes another snapshot, and checks the SHA-256 at its end.
func (store *documentStore) verifyBackup(ctx context.Context) int {
	hash := sha256.New()
	snapshot := &trailerSplitter{body: hash}
	store.copySnapshot(ctx, snapshot)
	require(bytes.Equal(hash.Sum(nil), snapshot.trailer), "the snapshot does not end with its SHA-256")
	return store.count
}

func (store *documentStore) copySnapshot(ctx context.Context, to io.Writer) {
	snapshot := must(store.client.Snapshot(ctx))
	defer snapshot.Close()
	received, stored := must(io.Copy(to, snapshot)), int64(store.count)*int64(store.bytes)
	require(received >= stored, "the snapshot has %d bytes, but the values have %d", received, stored)
}

// trailerSplitter passes all bytes on to body, except for the last 32.
type trailerSplitter struct {
	body    io.Writer
	trailer []byte
}

func (splitter *trailerSplitter) Write(part []byte) (int, error) {
	pending := append(splitter.trailer, part...)
	written, err := splitter.body.Write(pending[:max(0, len(pending)-sha256.Size)])
	splitter.trailer = append(pending[:0], pending[written:]...)
	return len(part), err
}

// The client of `npm run bench -- documents`. It reads the name of a load from each line of its
// input, runs that load, and prints `NAME DOCUMENTS SECONDS`. It exits at the first wrong response.
package main

import (
	"bufio"
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	documentClients = 64
	// Only a server that hangs should reach it.
	loadDeadline = time.Hour
	// With a nearly empty heap, Go would collect after every large response, and limit the rate.
	ballastBytes = 128 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A checksum stands for the value, so that the store may be larger than the client's memory.
type documentVersion struct {
	revision int64
	checksum uint32
}

type documentStore struct {
	documentSet
	client *clientv3.Client
	// How long a read is repeated.
	length  time.Duration
	keys    []string
	current []documentVersion
	// The revision before the updates, and their number.
	beforeUpdates int64
	updates       int
	// The versions that the updates replaced.
	previous []documentVersion
}

func documents(endpoints []string, set documentSet, updates int, length time.Duration) {
	require(set.bytes >= documentBytesMin, "a document needs at least %d bytes", documentBytesMin)
	require(set.count >= max(set.namespaces, updates), "there are fewer documents than namespaces or updates")
	ballast := make([]byte, ballastBytes)
	defer runtime.KeepAlive(ballast)
	store := &documentStore{documentSet: set, client: dial(endpoints), length: length, updates: updates}
	defer store.client.Close()
	store.current = make([]documentVersion, set.count)
	for n := range set.count {
		store.keys = append(store.keys, set.key(n))
	}
	loads := map[string]func(context.Context) int{
		"fill":          store.fill,
		"namespace":     store.listNamespaces,
		"pages":         store.repeated(store.listInPages),
		"stream":        store.repeated(store.listAsStream),
		"keys":          store.repeated(store.listKeys),
		"gets":          store.randomGets(documentClients),
		"get":           store.randomGets(1),
		"updates":       store.update,
		"catch-up":      store.catchUp,
		"backup":        store.backup,
		"verify-backup": store.verifyBackup,
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		load, isKnown := loads[input.Text()]
		require(isKnown, "there is no load %q", input.Text())
		ctx, cancel := context.WithTimeout(context.Background(), loadDeadline)
		// Connects, also after a restart of the server, before the time starts.
		must(store.client.Get(ctx, documentsPrefix))
		begin := time.Now()
		done := load(ctx)
		fmt.Println(input.Text(), done, time.Since(begin).Seconds())
		cancel()
	}
}

func require(holds bool, format string, values ...any) {
	if !holds {
		fmt.Printf("FAILED: "+format+"\n", values...)
		os.Exit(1)
	}
}

func must[T any](result T, err error) T {
	require(err == nil, "%v", err)
	return result
}

// concurrently calls work with 0, 1, 2 and so on, from each caller until work returns false.
func concurrently(callers int, work func(int) bool) {
	var next atomic.Int64
	var group sync.WaitGroup
	for range callers {
		group.Go(func() {
			for work(int(next.Add(1) - 1)) {
			}
		})
	}
	group.Wait()
}

// verify compares a key-value of a response with a version of document n.
func (store *documentStore) verify(kv *mvccpb.KeyValue, n int, expected documentVersion) {
	if kv == nil || string(kv.Key) != store.keys[n] {
		require(false, "expected the key %s, but got %q", store.keys[n], kv.GetKey())
	}
	if got := (documentVersion{kv.ModRevision, crc32.Checksum(kv.Value, castagnoli)}); got != expected {
		require(false, "%s has the revision and checksum %v, but %v was written", kv.Key, got, expected)
	}
}

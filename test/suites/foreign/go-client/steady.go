// The load of `npm run bench -- steady`. Calls start at random times, whether or not the earlier
// ones have returned, and one watcher follows all keys, as an API server does.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	writesPerList = 20
	callSeconds   = 10
)

type steadyLoad struct {
	client *clientv3.Client
	set    documentSet
	// The documents that no update is using.
	idle chan steadyDocument

	mutex sync.Mutex
	// By key, the start of each update whose event has not arrived.
	unseen   map[string][]time.Time
	millis   map[string][]float64
	revision int64
}

type steadyDocument struct {
	n, version  int
	modRevision int64
}

// steady prints "filled", waits for a line of input, and then prints the latencies as JSON. It
// panics if a call fails.
func steady(endpoints []string, tlsDirectory string, set documentSet, rate float64, length time.Duration, compacts bool) {
	load := &steadyLoad{
		client: dialWith(endpoints, clientv3.Config{TLS: mutualTLS(tlsDirectory)}),
		set:    set,
		idle:   make(chan steadyDocument, set.count),
		unseen: map[string][]time.Time{},
		millis: map[string][]float64{},
	}
	load.fill()
	go load.watch()
	fmt.Println("filled")
	must(bufio.NewReader(os.Stdin).ReadString('\n'))

	var calls sync.WaitGroup
	end := time.Now().Add(length)
	arrive := func(seed uint64, perSecond float64, call func()) {
		random := rand.New(rand.NewPCG(seed, 0))
		for next := time.Now(); next.Before(end); next = next.Add(time.Duration(random.ExpFloat64() / perSecond * 1e9)) {
			time.Sleep(time.Until(next))
			calls.Go(call)
		}
	}
	calls.Go(func() { arrive(1, rate, load.update) })
	calls.Go(func() { arrive(2, rate, load.get) })
	calls.Go(func() { arrive(3, rate/writesPerList, load.list) })
	if compacts {
		time.Sleep(length * 3 / 4)
		load.compact()
	}
	calls.Wait()
	load.report()
}

func mutualTLS(directory string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(filepath.Join(directory, "ca.crt"))))
	own := must(tls.LoadX509KeyPair(filepath.Join(directory, "member.crt"), filepath.Join(directory, "member.key")))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{own}}
}

func (load *steadyLoad) fill() {
	for _, n := range rand.New(rand.NewPCG(0, 0)).Perm(load.set.count) {
		ctx, cancel := within(callSeconds)
		load.revision = must(load.client.Put(ctx, load.set.key(n), string(load.set.value(n, 0)))).Header.Revision
		cancel()
		load.idle <- steadyDocument{n: n, modRevision: load.revision}
	}
}

func (load *steadyLoad) record(call string, start time.Time) {
	took := time.Since(start)
	load.mutex.Lock()
	defer load.mutex.Unlock()
	load.millis[call] = append(load.millis[call], took.Seconds()*1000)
}

func (load *steadyLoad) update() {
	one := <-load.idle
	key, value := load.set.key(one.n), string(load.set.value(one.n, one.version+1))
	ctx, cancel := within(callSeconds)
	defer cancel()
	start := time.Now()
	load.mutex.Lock()
	load.unseen[key] = append(load.unseen[key], start)
	load.mutex.Unlock()
	response := must(load.client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", one.modRevision)).
		Then(clientv3.OpPut(key, value)).
		Else(clientv3.OpGet(key)).
		Commit())
	load.record("write", start)
	if !response.Succeeded {
		panic("the update of " + key + " had a conflict")
	}
	load.idle <- steadyDocument{one.n, one.version + 1, response.Header.Revision}
}

func (load *steadyLoad) read(call, key string, count int, options ...clientv3.OpOption) {
	ctx, cancel := within(callSeconds)
	defer cancel()
	start := time.Now()
	response := must(load.client.Get(ctx, key, options...))
	load.record(call, start)
	if len(response.Kvs) != count {
		panic(fmt.Sprintf("%s has %d keys instead of %d", key, len(response.Kvs), count))
	}
}

func (load *steadyLoad) get() {
	load.read("get", load.set.key(rand.IntN(load.set.count)), 1)
}

func (load *steadyLoad) list() {
	namespace := rand.IntN(load.set.namespaces)
	load.read("list", namespacePrefix(namespace), load.set.firstOf(namespace+1)-load.set.firstOf(namespace), clientv3.WithPrefix())
}

func (load *steadyLoad) watch() {
	options := []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(load.revision + 1)}
	for response := range load.client.Watch(context.Background(), documentsPrefix, options...) {
		for _, event := range response.Events {
			key := string(event.Kv.Key)
			load.mutex.Lock()
			start := load.unseen[key][0]
			load.unseen[key] = load.unseen[key][1:]
			load.revision = event.Kv.ModRevision
			load.mutex.Unlock()
			load.record("watch event", start)
		}
	}
	panic("the watch has ended")
}

// compact leaves as many revisions as there are documents.
func (load *steadyLoad) compact() {
	load.mutex.Lock()
	revision := load.revision - int64(load.set.count)
	load.mutex.Unlock()
	ctx, cancel := within(callSeconds)
	defer cancel()
	must(load.client.Compact(ctx, revision))
}

func (load *steadyLoad) report() {
	for deadline := time.Now().Add(callSeconds * time.Second); ; time.Sleep(10 * time.Millisecond) {
		load.mutex.Lock()
		if len(load.millis["watch event"]) == len(load.millis["write"]) {
			break
		}
		load.mutex.Unlock()
		if time.Now().After(deadline) {
			panic("the watcher has missed events")
		}
	}
	for _, millis := range load.millis {
		slices.Sort(millis)
	}
	fmt.Println(string(must(json.Marshal(load.millis))))
}

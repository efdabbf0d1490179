package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc/metadata"
)

const (
	roundKey    = "rounds/end"
	roundWrites = 30
	// Streams are assigned round-robin, so each member gets some.
	roundWatches = 6
)

// rounds keeps watches and a session open. For each line of its input, it uses them, and writes and
// locks on old and new connections. It never retries a call.
func rounds(endpoints []string) int {
	ctx := context.Background()
	client := dial(endpoints)
	defer client.Close()
	if err := reachAll(client, len(endpoints)); err != nil {
		fmt.Println("FAIL start:", err)
		return 1
	}
	watches := make([]clientv3.WatchChan, roundWatches)
	for i := range watches {
		watches[i] = client.Watch(metadata.AppendToOutgoingContext(ctx, "n", strconv.Itoa(i)), roundKey, clientv3.WithCreatedNotify())
		<-watches[i]
	}
	session, err := concurrency.NewSession(client, concurrency.WithTTL(15))
	if err != nil {
		fmt.Println("FAIL session:", err)
		return 1
	}
	fmt.Println("RUNNING")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if err := round(input.Text(), session, watches); err != nil {
			fmt.Printf("FAIL %s: %v\n", input.Text(), err)
			return 1
		}
		fmt.Println("PASS", input.Text())
	}
	return 0
}

func reachAll(client *clientv3.Client, members int) error {
	ctx, cancel := within(60)
	defer cancel()
	for seen := map[uint64]bool{}; len(seen) < members; {
		got, err := client.Get(ctx, roundKey)
		if err != nil {
			return err
		}
		seen[got.Header.MemberId] = true
	}
	return nil
}

func round(name string, session *concurrency.Session, watches []clientv3.WatchChan) error {
	ctx, cancel := within(60)
	defer cancel()
	old := session.Client()
	fresh := dial(old.Endpoints())
	defer fresh.Close()
	mutex := concurrency.NewMutex(session, "rounds/lock")
	if err := mutex.Lock(ctx); err != nil {
		return fmt.Errorf("lock: %w", err)
	}
	for i := range roundWrites {
		for _, client := range []*clientv3.Client{old, fresh} {
			if _, err := client.Put(ctx, "rounds/write", strconv.Itoa(i)); err != nil {
				return fmt.Errorf("write %d: %w", i, err)
			}
		}
	}
	if _, err := old.Put(ctx, roundKey, name); err != nil {
		return fmt.Errorf("last write: %w", err)
	}
	for i, watch := range watches {
		select {
		case response := <-watch:
			if len(response.Events) != 1 || string(response.Events[0].Kv.Value) != name {
				return fmt.Errorf("watch %d got %v: %v", i, response.Events, response.Err())
			}
		case <-ctx.Done():
			return fmt.Errorf("watch %d got no event", i)
		}
	}
	if err := keptAlive(ctx, old); err != nil {
		return err
	}
	return mutex.Unlock(ctx)
}

// keptAlive uses the stream that the client has opened for its session.
func keptAlive(ctx context.Context, client *clientv3.Client) error {
	lease, err := client.Grant(ctx, 60)
	if err != nil {
		return fmt.Errorf("grant: %w", err)
	}
	responses, err := client.KeepAlive(ctx, lease.ID)
	if err != nil || <-responses == nil {
		return fmt.Errorf("no keep-alive response: %v", err)
	}
	return nil
}

package main

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"
)

// connections counts those that have ended.
type connections struct{ ended atomic.Int32 }

func (c *connections) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (c *connections) HandleRPC(context.Context, stats.RPCStats)                         {}
func (c *connections) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (c *connections) HandleConn(_ context.Context, event stats.ConnStats) {
	if _, ended := event.(*stats.ConnEnd); ended {
		c.ended.Add(1)
	}
}

// givenUp takes back hundreds of calls at a time, as programs do when the time of all is over, and asks for ten thousand watches at once. What else
// runs on the same connection must not notice.
func givenUp(env *environment) error {
	ctx, cancel := within(60)
	defer cancel()
	seen := &connections{}
	client := dialWith(env.endpoints, clientv3.Config{DialOptions: []grpc.DialOption{grpc.WithStatsHandler(seen)}})
	defer client.Close()
	lasting := client.Watch(ctx, "given-up/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-lasting
	for round := range 10 {
		// Each has a stream of its own, because its metadata differ.
		calls, giveUp := context.WithCancel(ctx)
		if err := together(300, func(i int) error {
			own := metadata.AppendToOutgoingContext(calls, "n", strconv.Itoa(300*round+i))
			if response := <-client.Watch(own, "given-up/other", clientv3.WithCreatedNotify()); !response.Created {
				return fmt.Errorf("watch %d of round %d was not created: %v", i, round, response.Err())
			}
			return nil
		}); err != nil {
			giveUp()
			return err
		}
		giveUp()
	}
	if err := together(10_000, func(i int) error {
		if response := <-client.Watch(ctx, "given-up/"+strconv.Itoa(i), clientv3.WithCreatedNotify()); !response.Created {
			return fmt.Errorf("watch %d was not created: %v", i, response.Err())
		}
		return nil
	}); err != nil {
		return err
	}
	if _, err := client.Put(ctx, "given-up/last", "1"); err != nil {
		return err
	}
	return first(
		want("event", string((<-lasting).Events[0].Kv.Value), "1"),
		want("connections that ended", seen.ended.Load(), 0),
	)
}

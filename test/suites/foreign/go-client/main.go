// A client of etcd's own making, from Go, against whatever serves etcd's API: `check` tries what programs use and says PASS or FAIL for
// each, `bench` measures calls per second, `failover` works on while members end and checks what it has seen.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

func main() {
	if len(os.Args) < 2 {
		usage()
	}
	flags := flag.NewFlagSet(os.Args[1], flag.ExitOnError)
	endpoints := flags.String("endpoints", "127.0.0.1:2379", "comma-separated")
	switch os.Args[1] {
	case "check":
		only := flags.String("only", "", "run the checks whose name contains this")
		short := flags.Bool("short", false, "leave out what takes seconds")
		callers := flags.Int("callers", 500, "concurrent callers of the sequences")
		numbers := flags.Int("numbers", 10, "numbers that each caller draws")
		atOnce := flags.Int("at-once", 8, "callers of a sequence that run a transaction at the same time")
		_ = flags.Parse(os.Args[2:])
		os.Exit(check(strings.Split(*endpoints, ","), *only, *callers, *numbers, *atOnce, *short))
	case "bench":
		clients := flags.Int("clients", 100, "concurrent callers")
		conns := flags.Int("conns", 10, "connections")
		seconds := flags.Int("seconds", 5, "how long")
		warm := flags.Int("warm", 1, "seconds of the same load before that")
		op := flags.String("op", "put", "put, range, random-range or txn")
		keys := flags.Int("keys", 1, "existing keys that random-range chooses from")
		size := flags.Int("size", 256, "bytes of a value")
		_ = flags.Parse(os.Args[2:])
		bench(strings.Split(*endpoints, ","), *op, *clients, *conns, time.Duration(*warm)*time.Second, time.Duration(*seconds)*time.Second, *size, *keys)
	case "documents":
		var set documentSet
		flags.IntVar(&set.count, "count", 60000, "documents")
		flags.IntVar(&set.bytes, "bytes", 8000, "size of a document")
		flags.IntVar(&set.namespaces, "namespaces", 200, "namespaces")
		updates := flags.Int("updates", 15000, "documents that are updated")
		seconds := flags.Float64("seconds", 2, "how long a read is repeated")
		values := flags.String("values", "", "a file with the values; default: synthetic ones")
		_ = flags.Parse(os.Args[2:])
		set.recorded = readValues(*values)
		documents(strings.Split(*endpoints, ","), set, *updates, time.Duration(*seconds*float64(time.Second)))
	case "steady":
		tlsDirectory := flags.String("tls", "", "a directory with ca.crt, member.crt and member.key")
		rate := flags.Float64("rate", 100, "updates per second, and as many gets")
		seconds := flags.Int("seconds", 30, "how long")
		compacts := flags.Bool("compact", false, "compact after three quarters of the time")
		_ = flags.Parse(os.Args[2:])
		set := documentSet{count: 1000, bytes: 2048, namespaces: 20}
		steady(strings.Split(*endpoints, ","), *tlsDirectory, set, *rate, time.Duration(*seconds)*time.Second, *compacts)
	case "failover":
		writers := flags.Int("writers", 8, "concurrent writers")
		_ = flags.Parse(os.Args[2:])
		os.Exit(failover(strings.Split(*endpoints, ","), *writers))
	case "rounds":
		_ = flags.Parse(os.Args[2:])
		os.Exit(rounds(strings.Split(*endpoints, ",")))
	default:
		usage()
	}
}

func usage() {
	fmt.Fprintln(os.Stderr, "usage: go-client check|bench|documents|steady|failover|rounds -endpoints host:port[,...]")
	os.Exit(2)
}

func dial(endpoints []string) *clientv3.Client {
	return dialWith(endpoints, clientv3.Config{})
}

func dialWith(endpoints []string, config clientv3.Config) *clientv3.Client {
	config.Endpoints = endpoints
	config.DialTimeout = 5 * time.Second
	config.Logger = zap.NewNop()
	client, err := clientv3.New(config)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return client
}

func within(seconds int) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), time.Duration(seconds)*time.Second)
}

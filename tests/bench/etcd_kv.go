// SPDX-License-Identifier: Apache-2.0

// etcd_kv is the load of "run kv" for etcd. Its arguments and its output
// are those of kv.c.
//
// Each client has its own gRPC connection, to the leader, which saves etcd the
// hop from a follower. A lock is a concurrency.Mutex, with one lease for each
// client. "cached" is a serializable read: etcd's client has no cache.
//
//	build: make tests/bench/etcd_kv, with what "contrib/packages etcd" installs
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	warmUp  = 200 * time.Millisecond
	watched = "/watched"
)

var (
	ctx   = context.Background()
	value = strings.Repeat("v", 200)
)

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

// operation returns what one client does again and again.
func operation(kind string, client *clientv3.Client, number int) func() {
	if kind == "contend" {
		number = 0
	}
	name := fmt.Sprintf("/load/%d", number)
	must(client.Put(ctx, name, value))
	switch kind {
	case "lock", "contend":
		mutex := concurrency.NewMutex(must(concurrency.NewSession(client)), name)
		return func() {
			must(0, mutex.Lock(ctx))
			must(0, mutex.Unlock(ctx))
		}
	case "put":
		return func() { must(client.Put(ctx, name, value)) }
	case "get":
		return func() { must(client.Get(ctx, name)) }
	case "cached":
		return func() { must(client.Get(ctx, name, clientv3.WithSerializable())) }
	}
	panic("no such load: " + kind)
}

// work returns the latencies of the operations that ended between begin and end.
func work(operate func(), begin, end time.Time) (latencies []time.Duration) {
	for before := time.Now(); before.Before(end); {
		operate()
		after := time.Now()
		if after.After(begin) && after.Before(end) {
			latencies = append(latencies, after.Sub(before))
		}
		before = after
	}
	return latencies
}

func load(clients []*clientv3.Client, kind string, seconds float64) {
	var operations []func()
	for number, client := range clients {
		operations = append(operations, operation(kind, client, number))
	}
	begin := time.Now().Add(warmUp)
	end := begin.Add(time.Duration(seconds * float64(time.Second)))
	results := make(chan []time.Duration)
	for _, operate := range operations {
		go func(operate func()) { results <- work(operate, begin, end) }(operate)
	}
	var all []time.Duration
	for range operations {
		all = append(all, <-results...)
	}
	n := len(all)
	if n == 0 {
		must(0, errors.New("no operation has ended in time"))
	}
	sort.Slice(all, func(i, j int) bool { return all[i] < all[j] })
	fmt.Printf("%.0f,%d,%d\n", float64(n)/seconds, all[n/2].Microseconds(), all[n*99/100].Microseconds())
}

func watch(client *clientv3.Client, watchers int) {
	var arrivals atomic.Int64
	for i := 0; i < watchers; i++ {
		go func() {
			for answer := range client.Watch(ctx, watched, clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
				must(0, answer.Err())
				if arrivals.Add(1)%int64(watchers) == 0 {
					fmt.Println(time.Now().UnixNano())
				}
			}
		}()
	}
	select {}
}

func notify(client *clientv3.Client) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		began := time.Now()
		must(client.Put(ctx, watched, value))
		fmt.Println(began.UnixNano())
	}
}

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: see kv.c")
	}
	leader := must(leaderOf(strings.Split(os.Args[1], ",")))
	switch kind := os.Args[2]; kind {
	case "notify":
		notify(must(connect(leader, 1))[0])
	case "watch":
		watch(must(connect(leader, 1))[0], must(strconv.Atoi(os.Args[3])))
	default:
		load(must(connect(leader, must(strconv.Atoi(os.Args[3])))), kind, must(strconv.ParseFloat(os.Args[4], 64)))
	}
}

// The scenario of tests/clients/README.md with etcd's Go client.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

var ctx = context.Background()

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func expect(holds bool, what string) {
	if !holds {
		log.Panic("expected ", what)
	}
}

// The client does not repeat a write with an unknown outcome. The comparison makes that safe.
func increment(client *clientv3.Client, previous, value string) (err error) {
	for range 300 {
		_, err = client.Txn(ctx).If(clientv3.Compare(clientv3.Value("counter"), "=", previous)).
			Then(clientv3.OpPut("counter", value)).Commit()
		if err == nil {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	return err
}

func main() {
	client := must(clientv3.New(clientv3.Config{Endpoints: os.Args[1:]}))
	check(client.Sync(ctx))
	expect(len(client.Endpoints()) == len(os.Args[1:]), "a client URL for every member")
	start := must(client.Put(ctx, "counter", "0")).Header.Revision + 1
	watch := client.Watch(ctx, "counter", clientv3.WithRev(start), clientv3.WithPrevKV())

	owner := must(concurrency.NewSession(client, concurrency.WithTTL(15)))
	rival := must(concurrency.NewSession(client, concurrency.WithTTL(15)))
	must(client.Put(ctx, "leased", "yes", clientv3.WithLease(owner.Lease())))
	check(concurrency.NewElection(owner, "election").Campaign(ctx, "owner"))
	mutex := concurrency.NewMutex(owner, "lock")
	check(mutex.Lock(ctx))
	rivalLocked := make(chan error, 1)
	go func() { rivalLocked <- concurrency.NewMutex(rival, "lock").Lock(ctx) }()
	for must(client.Get(ctx, "lock/", clientv3.WithPrefix())).Count < 2 {
		time.Sleep(10 * time.Millisecond)
	}

	input := bufio.NewScanner(os.Stdin)
	for number := 1; number == 1 || input.Scan(); number++ {
		previous, value := strconv.Itoa(number-1), strconv.Itoa(number)
		check(increment(client, previous, value))
		expect(string(must(client.Get(ctx, "counter")).Kvs[0].Value) == value, "the new value")
		response := <-watch
		check(response.Err())
		expect(len(response.Events) == 1 && string(response.Events[0].Kv.Value) == value &&
			string(response.Events[0].PrevKv.Value) == previous, "exactly the next event")
		must(client.KeepAliveOnce(ctx, owner.Lease()))
		expect(must(client.Get(ctx, "leased")).Count == 1, "the leased key")
		expect(len(rivalLocked) == 0, "the rival to wait")
		fmt.Println("ok")
	}

	expect(<-must(client.KeepAlive(ctx, owner.Lease())) != nil, "the session to be renewed")
	check(mutex.Unlock(ctx))
	check(<-rivalLocked)
	election := concurrency.NewElection(rival, "election")
	expect(string(must(election.Leader(ctx)).Kvs[0].Value) == "owner", "the owner to lead")
	check(owner.Close())
	check(election.Campaign(ctx, "rival"))
	must(concurrency.NewSTM(client, func(stm concurrency.STM) error {
		expect(stm.Get("leased") == "", "the leased key to be deleted")
		stm.Put("copy", stm.Get("counter"), clientv3.WithLease(rival.Lease()))
		return nil
	}))
	check(rival.Close())
}

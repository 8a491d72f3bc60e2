// The load of the Go libraries.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"kvstore.internal/kvstore"
)

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func measure(call func(key string), duration time.Duration) string {
	var count atomic.Int64
	var workers sync.WaitGroup
	cpu, end := cpuSeconds(), time.Now().Add(duration)
	for worker := range must(strconv.Atoi(os.Args[3])) {
		workers.Go(func() {
			for key := fmt.Sprint("bench/", worker); time.Now().Before(end); count.Add(1) {
				call(key)
			}
		})
	}
	workers.Wait()
	return fmt.Sprint(count.Load(), cpuSeconds()-cpu)
}

func main() {
	ctx, servers, value := context.Background(), []string{"127.0.0.1:" + os.Args[2]}, make([]byte, 1024)
	rand.Read(value)
	var put, get func(key string)
	if os.Args[1] == "kvstore" {
		client := must(kvstore.New(kvstore.Config{Servers: servers}))
		put = func(key string) { must(client.Put(ctx, key, value)) }
		get = func(key string) { must(client.Get(ctx, key)) }
	} else {
		client, text := must(etcd.New(etcd.Config{Endpoints: servers})), string(value)
		put = func(key string) { must(client.Put(ctx, key, text)) }
		get = func(key string) { must(client.Get(ctx, key)) }
	}
	duration := must(time.ParseDuration(os.Args[4] + "s"))
	measure(put, time.Second)
	fmt.Println("put", measure(put, duration))
	fmt.Println("get", measure(get, duration))
}

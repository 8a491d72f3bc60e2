// Runs the calls on standard input with the Go library. See ../../README.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvstore.internal/kvstore"
)

type step struct {
	Call, Key, Value string
	Revision         int64
	Count            int
	TTL              time.Duration
}

var (
	ctx = context.Background()
	kv  = must(kvstore.New(kvstore.Config{
		Timeout: must(time.ParseDuration(os.Args[1] + "s")), ReadNearest: os.Getenv("KVSTORE_ZONE") != "",
		Consistency: kvstore.Consistency(os.Getenv("KVSTORE_CONSISTENCY"))}))
	lock    *kvstore.Lock
	view    *kvstore.View
	unknown string
)

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func show(item kvstore.Item) string { return item.Key + "=" + string(item.Value) }

func showChange(change kvstore.Change) string {
	text := show(change.Item)
	if change.Deleted || change.Time.Year() < 2000 {
		text = change.Key
	}
	return strings.TrimSpace(fmt.Sprintln(change.Revision, text, change.User))
}

func valueOrFalse(item kvstore.Item, err error) any {
	if errors.Is(err, kvstore.ErrNotFound) {
		return false
	}
	return string(must(item, err).Value)
}

func collect[T, R any](elements iter.Seq2[T, error], convert func(T) R, count int) (result []R) {
	for element, err := range elements {
		if result = append(result, convert(must(element, err))); len(result) == count {
			break
		}
	}
	return result
}

func inParallel(count int, work func()) bool {
	var workers sync.WaitGroup
	for range 16 {
		workers.Add(1)
		go func() {
			defer workers.Done()
			for range count {
				work()
			}
		}()
	}
	workers.Wait()
	return true
}

func increment(item kvstore.Item) ([]byte, error) {
	number, _ := strconv.Atoi(string(item.Value))
	return fmt.Append(nil, number+1), nil
}

func untilKnown(call func(kvstore.WriteOption) (kvstore.Item, error)) kvstore.Item {
	for key := ""; ; {
		item, err := call(kvstore.IdempotencyKey(key))
		if errors.Is(err, kvstore.ErrConditionFailed) {
			return item
		} else if !errors.Is(err, kvstore.ErrUnavailable) && !errors.Is(err, kvstore.ErrUnknownOutcome) {
			return must(item, err)
		}
		key = err.(*kvstore.Error).IdempotencyKey
	}
}

func tally(key string) {
	untilKnown(func(id kvstore.WriteOption) (kvstore.Item, error) { return kv.Put(ctx, key+"/puts", []byte("x"), id) })
	for ; ; time.Sleep(rand.N(200 * time.Millisecond)) {
		old := untilKnown(func(kvstore.WriteOption) (kvstore.Item, error) { return kv.Get(ctx, key) })
		if untilKnown(func(id kvstore.WriteOption) (kvstore.Item, error) {
			return kv.Put(ctx, key, must(increment(old)), kvstore.IfRevision(old.ModRevision), id)
		}).Exists() {
			return
		}
	}
}

func revisions(keys ...string) (texts []string) {
	for _, key := range keys {
		var ofGet, ofList int64
		valueOrFalse(kv.Get(ctx, key, kvstore.StoreRevision(&ofGet)))
		collect(kv.List(ctx, key, kvstore.StoreRevision(&ofList)), show, 0)
		texts = append(texts, fmt.Sprint(ofGet), fmt.Sprint(ofList))
	}
	return texts
}

func onKeys(s step, key string, value []byte) any {
	switch s.Call {
	case "get":
		if s.Revision != 0 {
			return valueOrFalse(kv.Get(ctx, key, kvstore.AtRevision(s.Revision)))
		}
		return valueOrFalse(kv.Get(ctx, key))
	case "put":
		return must(kv.Put(ctx, key, value)).ModRevision
	case "swap":
		return must(kv.Put(ctx, key, value, kvstore.IfRevision(s.Revision))).ModRevision
	case "repeat":
		return must(kv.Put(ctx, key, value, kvstore.IdempotencyKey(unknown))).ModRevision
	case "create":
		done := must(kv.Txn(ctx, kvstore.Txn{If: []kvstore.Condition{kvstore.Key(key).Absent()},
			Then: []kvstore.Op{kvstore.Put(key, value)}, Else: []kvstore.Op{kvstore.Get(key)}}))
		if done.Succeeded {
			return true
		}
		return string(done.Results[0].Items[0].Value)
	case "batch":
		var ops []kvstore.Op
		for i := range s.Count {
			ops = append(ops, kvstore.Put(fmt.Sprint(key, i), []byte("x")))
		}
		return len(slices.DeleteFunc(must(kv.Batch(ctx, ops)), func(r kvstore.Result) bool { return r.Err == nil }))
	case "list":
		return collect(kv.List(ctx, key), show, 0)
	case "count":
		return must(kv.Count(ctx, key))
	case "delete_each":
		remove := func(item kvstore.Item) bool { return must(kv.Delete(ctx, item.Key)) }
		return strings.Count(fmt.Sprint(collect(kv.List(ctx, key, kvstore.KeysOnly()), remove, 0)), "true")
	case "delete_prefix":
		return must(kv.DeletePrefix(ctx, key))
	case "history":
		return collect(kv.History(ctx, kvstore.Key(key)), showChange, 0)
	case "watch":
		return collect(kv.Watch(ctx, kvstore.Prefix(key), kvstore.FromRevision(s.Revision)), showChange, s.Count)
	case "upload":
		return must(kv.Upload(ctx, key, must(os.Open(s.Value)), must(os.Stat(s.Value)).Size())).ModRevision
	case "download":
		return must(kv.Download(ctx, key, must(os.Create(s.Value))))
	case "get_within":
		limited, cancel := context.WithCancel(ctx) // the library cannot see this deadline
		time.AfterFunc(time.Duration(s.Count)*time.Millisecond, cancel)
		_, err := kv.Get(limited, key)
		return !errors.Is(err, kvstore.ErrNotFound)
	case "burst":
		revisions, distinct := make(chan int64), map[int64]bool{}
		for i := range s.Count {
			go func() { revisions <- must(kv.Put(ctx, fmt.Sprint(key, i), []byte("x"))).ModRevision }()
		}
		for range s.Count {
			distinct[<-revisions] = true
		}
		return len(distinct)
	case "revisions":
		return revisions(key, s.Value)
	case "tally":
		return inParallel(s.Count, func() { tally(key) })
	case "increment":
		return inParallel(s.Count, func() { must(kv.Update(ctx, key, increment)) })
	}
	return inBackground(s, key, value)
}

func inBackground(s step, key string, value []byte) any {
	switch s.Call {
	case "view":
		if view == nil {
			view = must(kv.View(ctx, key))
		}
		for items, err := range view.Updates(ctx) {
			var texts []string
			for _, item := range must(items, err) {
				texts = append(texts, show(item))
			}
			if slices.Sort(texts); items[s.Value].Exists() {
				return texts
			}
		}
	case "await_view":
		for (view.DisconnectedFor() == 0) != (s.Value == "connected") {
			time.Sleep(10 * time.Millisecond)
		}
		return true
	case "watch_own_put":
		changes := must(kv.OpenWatch(ctx, kvstore.Key(key)))
		must(kv.Put(ctx, key, value))
		return collect(changes, showChange, 1)[0]
	case "try_lock":
		taken, err := kv.TryLock(ctx, key, time.Minute)
		return !errors.Is(err, kvstore.ErrLocked) && must(taken, err).Release() == nil
	case "proclaim":
		return must(true, lock.Proclaim(ctx, value))
	case "lock":
		lock = must(kv.Campaign(ctx, key, value, s.TTL*time.Second))
		return lock.FencingToken
	case "guarded_put":
		return must(kv.Txn(ctx, kvstore.Txn{If: []kvstore.Condition{lock.Guard()}, Then: []kvstore.Op{kvstore.Put(key, nil)}})).Succeeded
	case "put_lock_key":
		return must(kv.Put(ctx, lock.Key, value)).ModRevision
	case "put_with_lease":
		return must(kv.Put(ctx, key, value, kvstore.WithLease(lock.ID))).ModRevision
	case "refusals":
		failures, refused := make(chan error), 0
		for range s.Count {
			go func() { _, err := kv.Get(ctx, key); failures <- err }()
		}
		for range s.Count {
			if errors.Is(<-failures, kvstore.ErrUnauthenticated) {
				refused++
			}
		}
		return refused
	case "crowd":
		for range s.Count {
			go collect(kv.Watch(ctx, kvstore.Key(key)), showChange, 1)
		}
		return true
	case "close_waiter":
		other := must(kvstore.New(kvstore.Config{}))
		defer other.Close()
		go other.Lock(ctx, key, time.Hour)
		for must(kv.Count(ctx, key)) < 2 {
			time.Sleep(10 * time.Millisecond)
		}
		return true
	case "wait_lost":
		<-lock.Context().Done()
		return !lock.Held()
	case "unlock":
		return must(lock, lock.Release()).Lost() == nil
	case "leader":
		return valueOrFalse(kv.Leader(ctx, key))
	case "contend":
		journal := must(os.OpenFile(s.Value, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600))
		return inParallel(s.Count, func() {
			turn := must(kv.Lock(ctx, key, 15*time.Second))
			defer func() { must(turn.Release(), turn.Lost()) }()
			fmt.Fprintln(journal, turn.FencingToken)
			time.Sleep(5 * time.Millisecond)
			fmt.Fprintln(journal, turn.FencingToken)
		})
	}
	panic(s.Call)
}

func run(s step) (outcome map[string]any) {
	defer func() {
		if outcome == nil {
			err := recover().(*kvstore.Error)
			unknown = err.IdempotencyKey
			if outcome = map[string]any{"fails": err.Code, "message": err.Message}; errors.Is(err, kvstore.ErrUnauthenticated) {
				outcome["fails"] = "unauthenticated"
			}
		}
	}()
	return map[string]any{"returns": onKeys(s, s.Key, []byte(s.Value))}
}

func main() {
	for input, s := json.NewDecoder(os.Stdin), (step{}); input.Decode(&s) == nil; {
		fmt.Println(string(must(json.Marshal(run(s)))))
	}
}

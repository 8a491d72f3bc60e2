package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"golang.org/x/time/rate"
)

type workload struct {
	name string
	traffic.Traffic
	profile traffic.KeyValue
}

// The numbers of workloads and faults are coprime, so that the rounds reach every pair.
var workloads = []workload{
	{"put", traffic.EtcdPut, traffic.KeyValueHigh},
	{"leases", traffic.EtcdPutDeleteLease, traffic.KeyValueMedium},
	{"kubernetes", traffic.Kubernetes, traffic.KeyValueHigh},
	{"delete", traffic.EtcdDelete, traffic.KeyValueMedium},
	{"kubernetes-churn", traffic.KubernetesCreateDelete, traffic.KeyValueMedium},
}

// A history holds the records of all clients. Its times count from the start of the traffic.
type history struct {
	reports              []report.ClientReport
	faultBegin, faultEnd time.Duration
}

// record runs a workload with a fault in the middle. After an error, the history is incomplete.
func record(c cluster, w workload, f fault) (h history, err error) {
	traffic.RequestTimeout = time.Second // on a busy machine, most requests exceed etcd's 200 ms
	ctx, ids, start := context.Background(), identity.NewIDProvider(), time.Now()
	clients, watchers := client.NewSet(ids, start), client.NewSet(ids, start)
	if err := traffic.CheckEmptyDatabaseAtStart(ctx, logger, c.endpoints(), clients); err != nil {
		return h, err
	}
	lastRevision, watched := make(chan int64, 1), make(chan error)
	go func() {
		watched <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: logger, Endpoints: c.endpoints(), MaxRevisionChan: lastRevision, ClientSet: watchers})
	}()
	stopRequests := background(w.sendRequests, c, clients)
	stopCompactions := background(w.compact, c, clients)

	c.waitForTraffic(2 * time.Second)
	if f.name == killAll {
		// No watch survives, and persistedRequests needs the events of the interrupted writes.
		stopCompactions()
	}
	h.faultBegin = time.Since(start)
	ordered, err := c.waitReady()
	if err == nil {
		logger.Sugar().Infof("%s at %v; the leader is %s", f.name, h.faultBegin, ordered[0].name)
		err = f.inject(ordered)
	}
	if err == nil {
		_, err = c.waitReady()
	}
	h.faultEnd = time.Since(start)
	c.waitForTraffic(4 * time.Second) // the clients need seconds to reconnect

	// etcd's checks need a history that ends with an acknowledged write.
	last := must(clients.NewClient(c.endpoints()))
	err = errors.Join(err, stopCompactions(), stopRequests(),
		retry("write the last key", func(ctx context.Context) error {
			_, err := last.Put(ctx, "last", fmt.Sprint(ids.NewRequestID()))
			return err
		}))
	h.reports = clients.Reports()
	lastRevision <- report.OperationsMaxRevision(h.reports)
	select {
	case watchErr := <-watched:
		h.reports = append(h.reports, watchers.Reports()...)
		return h, errors.Join(err, watchErr)
	case <-time.After(waitTimeout):
		return h, errors.Join(err, errors.New("a member's watch did not reach the last revision"))
	}
}

// waitForTraffic waits for the duration, and longer if writes are slow.
// It reports no error, because checkAmount does.
func (c cluster) waitForTraffic(duration time.Duration) {
	elapsed := time.After(duration)
	var goal int64
	retry("wait for traffic", func(ctx context.Context) error {
		response, err := c[0].admin.Get(ctx, "probe")
		if err != nil {
			return err
		}
		goal = cmp.Or(goal, response.Header.Revision+4*writesMin)
		if response.Header.Revision < goal {
			return errors.New("too few writes")
		}
		return nil
	})
	<-elapsed
}

type loop func(ctx context.Context, c cluster, clients *client.ClientSet, finish chan struct{}) error

// background starts a loop. Each call of stop waits for its end, and returns its error.
func background(run loop, c cluster, clients *client.ClientSet) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	finish, result := make(chan struct{}), make(chan error)
	go func() { result <- run(ctx, c, clients, finish) }()
	return sync.OnceValue(func() error {
		close(finish)
		time.AfterFunc(waitTimeout, cancel) // some requests have no deadline
		err := <-result
		if ctx.Err() != nil {
			return errors.New("a request got no response")
		}
		return err
	})
}

func (w workload) sendRequests(ctx context.Context, c cluster, clients *client.ClientSet,
	finish chan struct{}) error {
	limiter := rate.NewLimiter(rate.Limit(w.profile.MaximalQPS), w.profile.BurstableQPS)
	keys, objects := traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	deletes := traffic.NewConcurrencyLimiter(w.profile.MaxNonUniqueRequestConcurrency)
	var group sync.WaitGroup
	defer group.Wait()
	return errors.Join(
		traffic.SimulateKeyValueTraffic(ctx, &group, &w.profile, c.endpoints(), clients, w,
			traffic.RunTrafficLoopParam{QPSLimiter: limiter, KeyStore: keys, Storage: objects,
				IDs: clients.IdentityProvider(), LeaseIDStorage: identity.NewLeaseIDStorage(),
				NonUniqueRequestConcurrencyLimiter: deletes, Finish: finish}),
		traffic.SimulateWatchTraffic(ctx, &group, &traffic.WatchDefault, c.endpoints(), clients, w,
			traffic.RunWatchLoopParam{QPSLimiter: limiter, KeyStore: keys, Storage: objects,
				Config: traffic.WatchDefault, Logger: logger, Finish: finish}))
}

func (w workload) compact(ctx context.Context, c cluster, clients *client.ClientSet,
	finish chan struct{}) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("compaction panicked, as when the revision in Status goes back: %v", cause)
		}
	}()
	w.RunCompactLoop(ctx, must(clients.NewClient(c.endpoints())),
		traffic.RunCompactLoopParam{Period: traffic.CompactionDefault.Period, Finish: finish})
	return nil
}

// Goal: a cluster keeps etcd's guarantees through a fault. Method: runs etcd's robustness traffic
// against three processes, and gives the clients' records to etcd's checks.
//
// A process runs one round, because etcd's packages have global state and loops that cannot be
// stopped. The script "run" starts the rounds.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.uber.org/zap"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
)

const (
	pollInterval = 50 * time.Millisecond
	waitTimeout  = 30 * time.Second
)

var (
	server     = flag.String("server", "", "the path of kvstore-etcd or etcd")
	folder     = flag.String("folder", "", "an existing folder for data, logs and records")
	round      = flag.Int("round", 1, "selects the workload and the fault")
	staleReads = flag.Bool("stale-reads", false, "send serializable reads, and expect a violation")

	logger = must(zap.NewDevelopment(zap.AddStacktrace(zap.PanicLevel)))
)

func main() {
	flag.Parse()
	if *staleReads {
		encoding.RegisterCodecV2(staleCodec{encoding.GetCodecV2("proto")})
		faults = faults[:2] // only a cut is certain to make reads stale
	}
	w, f := workloads[(*round-1)%len(workloads)], faults[(*round-1)%len(faults)]
	start := time.Now()
	summary, err := runRound(w, f)
	if *staleReads && err == nil {
		err = errors.New("the checks did not notice the stale reads")
	} else if *staleReads && errors.Is(err, errNotLinearizable) {
		summary, err = "as expected, "+err.Error(), nil
	}
	fmt.Printf("%s, %s, %.0f s: ", w.name, f.name, time.Since(start).Seconds())
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println(summary)
}

func runRound(w workload, f fault) (summary string, err error) {
	c := newCluster()
	c.start("new", c...)
	if _, err := c.waitReady(); err != nil {
		return "", err
	}
	h, err := record(c, w, f)
	kill(c...)
	// Save the records first, because etcd's checks panic on some violations.
	records := must(report.NewTestReport(zap.NewNop(), filepath.Join(*folder, "records"), nil, nil))
	records.SetClientReports(h.reports)
	if err := errors.Join(err, records.SaveEtcdData()); err != nil {
		return "", err
	}
	return h.check(w)
}

// staleCodec makes reads serializable, while etcd's client still records them as linearizable.
type staleCodec struct{ encoding.CodecV2 }

func (codec staleCodec) Marshal(message any) (mem.BufferSlice, error) {
	if request, ok := message.(*etcdserverpb.RangeRequest); ok {
		request.Serializable = true
	}
	return codec.CodecV2.Marshal(message)
}

// must is for errors that the servers cannot cause.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

type member struct {
	name, dataDir string
	clientAddress string
	peerAddress   string           // only the relay connects to it
	relayURL      string           // the advertised peer URL
	admin         *clientv3.Client // its requests are not recorded
	process       atomic.Pointer[os.Process]
	isolated      atomic.Bool
}

type cluster []*member

// newCluster returns three members that are not started yet.
func newCluster() cluster {
	// On an address of this process, no other program takes the port of a member that is down.
	pid := os.Getpid()
	host := &net.TCPAddr{IP: net.IPv4(127, byte(64+pid>>16), byte(pid>>8), byte(pid))}
	listen := func() net.Listener { return must(net.ListenTCP("tcp", host)) }
	reconnectSoon := grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: time.Second,
		Backoff: backoff.Config{BaseDelay: pollInterval, Multiplier: 1, MaxDelay: pollInterval}})
	c := make(cluster, 3)
	for i := range c {
		clients, peers, relay := listen(), listen(), listen()
		defer clients.Close()
		defer peers.Close()
		m := &member{name: fmt.Sprint("m", i), clientAddress: clients.Addr().String(),
			peerAddress: peers.Addr().String(), relayURL: "http://" + relay.Addr().String()}
		m.dataDir = filepath.Join(*folder, m.name)
		m.admin = must(clientv3.New(clientv3.Config{Endpoints: []string{m.clientAddress},
			Logger: zap.NewNop(), DialOptions: []grpc.DialOption{reconnectSoon}}))
		c[i] = m
		go func() {
			for {
				go c.relay(must(relay.Accept()), m)
			}
		}()
	}
	return c
}

func (c cluster) endpoints() (addresses []string) {
	for _, m := range c {
		addresses = append(addresses, m.clientAddress)
	}
	return addresses
}

// start starts members with the given --initial-cluster-state. They end with this process.
func (c cluster) start(state string, members ...*member) {
	var initial []string
	for _, m := range c {
		initial = append(initial, m.name+"="+m.relayURL)
	}
	for _, m := range members {
		command := exec.Command(*server, "--name", m.name, "--data-dir", m.dataDir,
			"--listen-client-urls", "http://"+m.clientAddress,
			"--advertise-client-urls", "http://"+m.clientAddress,
			"--listen-peer-urls", "http://"+m.peerAddress,
			"--initial-advertise-peer-urls", m.relayURL,
			"--initial-cluster", strings.Join(initial, ","), "--initial-cluster-state", state,
			"--watch-progress-notify-interval", "100ms")
		output := must(os.OpenFile(m.dataDir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644))
		defer output.Close()
		command.Stdout, command.Stderr = output, output
		command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := command.Start(); err != nil {
			panic(err)
		}
		m.process.Store(command.Process)
	}
}

func kill(members ...*member) {
	for _, m := range members {
		process := m.process.Load()
		process.Kill()
		defer process.Wait()
	}
}

// waitReady waits until all members serve reads, and returns them with the leader first.
func (c cluster) waitReady() (ordered cluster, err error) {
	err = retry("wait for all members", func(ctx context.Context) error {
		var leaders, followers cluster
		for _, m := range c {
			if _, err := m.admin.Get(ctx, "probe"); err != nil {
				return fmt.Errorf("%s: %w", m.name, err)
			}
			switch status, err := m.admin.Status(ctx, m.clientAddress); {
			case err != nil:
				return fmt.Errorf("%s: %w", m.name, err)
			case status.Leader == status.Header.MemberId:
				leaders = append(leaders, m)
			default:
				followers = append(followers, m)
			}
		}
		if len(leaders) != 1 {
			return fmt.Errorf("%d leaders", len(leaders))
		}
		ordered = append(leaders, followers...)
		return nil
	})
	return ordered, err
}

// retry repeats an attempt until it succeeds, for up to waitTimeout.
func retry(action string, attempt func(context.Context) error) (err error) {
	logger.Info(action)
	for start := time.Now(); time.Since(start) < waitTimeout; time.Sleep(pollInterval) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		err = attempt(ctx)
		cancel()
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("%s: %w", action, err)
}

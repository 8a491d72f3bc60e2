// Package kvstore is the client for kvstore, a distributed key-value store.
//
// Calls fail over between the servers, and a write takes effect once however often it is retried.
// Keys are strings with any bytes.
package kvstore

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

const (
	watchCallsMax, leaseCallsMax = 32, 256
	idleExtra                    = 128
	linger                       = time.Second // how long a caller that has given up waits for a revocation
)

// Client is safe for concurrent use. One is enough for a program.
type Client struct {
	config                  Config
	root                    string
	transport               *transport
	roundTripper            http.RoundTripper
	lifetime, lingering     context.Context
	close, end              context.CancelFunc
	slots                   [revocationLane + 1]chan struct{}
	openings                chan struct{}
	uploads, downloads      chan struct{}
	cluster                 cluster
	searches                searches
	secret                  secret
	session                 session
	sharing                 sharing
	openWatches             openWatches
	leaving                 sync.Map // the *Lease of each waiter and each revocation, which Close completes
	bytesInProgress         atomic.Int64
	hasSucceeded, hasWarned atomic.Bool
}

// New checks the options, and sends nothing. The zero Config is valid.
func New(config Config) (*Client, error) {
	c := &Client{root: "/api/v1"}
	if err := config.complete(&c.secret); err != nil {
		return nil, err
	}
	tls, err := tlsSource(config)
	if err != nil {
		return nil, invalid("cannot use the TLS folder %s: %v", config.TLSDir, err)
	}
	c.config, c.cluster.id, c.cluster.revision = config, config.Cluster, 1
	c.transport = &transport{dialer: dialer{hook: config.Dial, tls: tls}, idleMax: config.Concurrency + idleExtra,
		idle: map[origin][]*connection{}}
	if c.roundTripper = c.transport; config.WrapTransport != nil {
		c.roundTripper = config.WrapTransport(c.transport)
	}
	for lane, size := range []int{config.Concurrency, watchCallsMax, leaseCallsMax, leaseCallsMax} {
		c.slots[lane] = make(chan struct{}, size)
	}
	c.uploads, c.downloads = make(chan struct{}, config.Concurrency), make(chan struct{}, 4*config.Concurrency)
	c.openings = make(chan struct{}, watchCallsMax)
	for _, address := range config.Servers {
		server, err := config.serverURL(address)
		if err != nil {
			return nil, err
		}
		c.cluster.add(server, false)
	}
	if config.Keyspace != "" {
		c.root += "/keyspaces/" + url.PathEscape(config.Keyspace)
	}
	c.lifetime, c.close = context.WithCancel(context.Background())
	c.lingering, c.end = context.WithCancel(context.Background())
	return c, nil
}

// Close ends all calls, watches and views. It takes up to a second for waiters to leave their
// queues. Leases and locks that are still held will expire.
func (c *Client) Close() {
	c.close()
	defer time.AfterFunc(linger, c.end).Stop()
	for lease := range c.leaving.Range {
		_ = lease.(*Lease).Release() // or it expires
	}
	c.end()
	c.transport.close()
}

func (c *Client) lifetimeOf(call *call) context.Context {
	if call.lingers {
		return c.lingering
	}
	return c.lifetime
}

// link returns a context that also ends with a lifetime of the client.
func link(parent, lifetime context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	stop := context.AfterFunc(lifetime, func() { cancel(ErrClosed) })
	return ctx, func(cause error) {
		stop()
		cancel(cause)
	}
}

func (c *Client) logger() *slog.Logger { return cmp.Or(c.config.Logger, slog.Default()) }

// inform logs only to a logger of the program.
func (c *Client) inform(message string, args ...any) {
	if c.config.Logger != nil {
		c.config.Logger.Info(message, args...)
	}
}

// outlasts reports whether err is an outage that a watch or a lock should wait out.
func (c *Client) outlasts(err error) bool {
	isOutage := c.hasSucceeded.Load() && (errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUnknownOutcome))
	if isOutage && c.lifetime.Err() == nil {
		c.hasWarned.Store(true)
		c.logger().Warn("waiting for the cluster", "error", err)
	}
	return isOutage
}

func (c *Client) noteSuccess(streams bool) {
	c.hasSucceeded.Store(true)
	if !streams && c.hasWarned.CompareAndSwap(true, false) { // a watch opens without a leader
		c.inform("the cluster responds again")
	}
}

// Package kvstore is the client for kvstore, a distributed key-value store.
//
// Calls fail over between the servers, and a write takes effect once however often it is retried.
// Keys are strings with any bytes.
package kvstore

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"sync/atomic"
)

// Client is safe for concurrent use. One is enough for a program.
type Client struct {
	config       Config
	root         string
	transport    *http.Transport
	lifetime     context.Context
	close        context.CancelFunc
	cluster      cluster
	session      session
	hasSucceeded atomic.Bool
}

// New checks the options, and sends nothing. The zero Config is valid.
func New(config Config) (*Client, error) {
	if err := config.complete(); err != nil {
		return nil, err
	}
	transport, err := newTransport(config)
	if err != nil {
		return nil, invalid("cannot use the TLS folder %s: %v", config.TLSDir, err)
	}
	c := &Client{config: config, root: "/api/v1", transport: transport,
		cluster: cluster{id: config.Cluster, revision: 1},
		session: session{token: config.Token, login: make(chan struct{}, 1)}}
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
	return c, nil
}

// Close ends all calls, watches and views. Leases and locks that are still held will expire.
func (c *Client) Close() {
	c.close()
	c.transport.CloseIdleConnections()
}

// link returns a context that also ends when the client is closed.
func (c *Client) link(parent context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	stop := context.AfterFunc(c.lifetime, func() { cancel(ErrClosed) })
	return ctx, func(cause error) {
		stop()
		cancel(cause)
	}
}

func (c *Client) interruption(ctx context.Context) error {
	if c.lifetime.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}

// outlasts reports whether err is an outage that a watch or a lock should wait out.
func (c *Client) outlasts(err error) bool {
	isOutage := c.hasSucceeded.Load() && (errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUnknownOutcome))
	if isOutage {
		c.config.Logger.Warn("waiting for the cluster", "error", err)
	}
	return isOutage
}

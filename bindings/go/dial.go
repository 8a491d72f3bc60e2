package kvstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"
)

const (
	addressTimeout      = 2 * time.Second // if the name has further addresses
	avoidedAddressesMax = 64
)

// dialer opens connections. Of the addresses of a name, it tries those last that have failed.
type dialer struct {
	hook func(ctx context.Context, network, address string) (net.Conn, error)
	tls  func() (*tls.Config, error)

	avoidedMutex sync.Mutex
	avoided      []string // the latest failure last
}

func (d *dialer) avoid(address string) {
	d.avoidedMutex.Lock()
	defer d.avoidedMutex.Unlock()
	d.avoided = append(without(d.avoided, address), address)
	d.avoided = d.avoided[max(0, len(d.avoided)-avoidedAddressesMax):]
}

func (d *dialer) dial(ctx context.Context, server *url.URL, route *route) (socket, stream net.Conn, err error) {
	if server.Scheme == "http" {
		socket, err = d.open(ctx, server.Hostname(), cmp.Or(server.Port(), "80"), route)
		return socket, socket, err
	}
	config, err := d.tls()
	if err == nil {
		socket, err = d.open(ctx, server.Hostname(), cmp.Or(server.Port(), "443"), route)
	}
	if err != nil {
		return nil, nil, err
	}
	config.ServerName, config.NextProtos = cmp.Or(config.ServerName, server.Hostname()), nil
	encrypted := tls.Client(socket, config)
	if err = encrypted.HandshakeContext(ctx); err != nil {
		socket.Close()
	}
	return socket, encrypted, err
}

// callHook returns when the context ends, even if the hook ignores it.
func (d *dialer) callHook(ctx context.Context, address string) (net.Conn, error) {
	type outcome struct {
		socket net.Conn
		err    error
	}
	outcomes := make(chan outcome)
	go func() {
		socket, err := d.hook(ctx, "tcp", address)
		select {
		case outcomes <- outcome{socket, err}:
		case <-ctx.Done():
			if err == nil {
				socket.Close()
			}
		}
	}()
	select {
	case done := <-outcomes:
		return done.socket, done.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (d *dialer) open(ctx context.Context, host, port string, route *route) (socket net.Conn, err error) {
	if d.hook != nil {
		return d.callHook(ctx, net.JoinHostPort(host, port))
	}
	hosts := []string{""} // this machine
	if host != "" {
		hosts, err = net.DefaultResolver.LookupHost(ctx, host)
	}
	var addresses []string
	for _, host := range hosts {
		addresses = append(addresses, net.JoinHostPort(host, port))
	}
	d.avoidedMutex.Lock()
	slices.SortStableFunc(addresses, func(a, b string) int { return slices.Index(d.avoided, a) - slices.Index(d.avoided, b) })
	d.avoidedMutex.Unlock()
	for i, address := range addresses {
		var dialer net.Dialer
		if route.address.Store(&address); i+1 < len(addresses) {
			dialer.Timeout = addressTimeout
		}
		if socket, err = dialer.DialContext(ctx, "tcp", address); err == nil || ctx.Err() != nil {
			break
		}
		d.avoid(address)
	}
	return socket, err
}

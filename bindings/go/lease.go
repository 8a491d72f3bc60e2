package kvstore

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// Lease is renewed in the background until [Lease.Release]. Its end deletes the keys that were put
// with it.
type Lease struct {
	// ID is for [WithLease].
	ID int64

	client   *Client
	ttl      time.Duration
	lifetime context.Context
	end      context.CancelCauseFunc
	renewed  atomic.Pointer[time.Time] // when the last successful request was sent
	lock     atomic.Pointer[Lock]      // if it holds one

	revoking       sync.Mutex
	mayHaveRevoked bool // by an attempt without a response
	isRevoked      bool
	wasGone        atomic.Bool // at its release
}

// Lease creates a lease, which outlives a crashed program by ttl. The context limits only this call.
func (c *Client) Lease(ctx context.Context, ttl time.Duration) (*Lease, error) {
	var result struct{ ID int64 }
	grant := post("/leases", map[string]string{"ttl": duration(ttl)})
	if err := c.run(ctx, grant, &result); err != nil {
		return nil, err
	}
	l := &Lease{ID: result.ID, client: c, ttl: ttl}
	l.lifetime, l.end = link(inLane(context.WithoutCancel(ctx), ordinaryLane), c.lifetime)
	l.renewed.Store(&grant.sent)
	go func() {
		l.end(l.renew())
		if err := l.Lost(); err != nil && c.config.Logger != nil {
			c.config.Logger.Warn("a lease is lost", "id", l.ID, "error", err)
		}
	}()
	return l, nil
}

// Context is cancelled when the lease is lost or released. [context.Cause] returns the reason.
func (l *Lease) Context() context.Context { return l.lifetime }

// Held is false once the lease was lost or released.
func (l *Lease) Held() bool {
	if time.Now().After(l.trustedUntil()) {
		l.end(errorf("unavailable", "lease %d was not renewed in time", l.ID))
	}
	return l.lifetime.Err() == nil
}

// Release revokes the lease. After an error, the lease expires instead. Releasing a lost lease is
// no error: see [Lease.Lost].
func (l *Lease) Release() error {
	l.Held()
	l.end(ErrClosed)
	l.revoking.Lock()
	defer l.revoking.Unlock()
	if l.isRevoked {
		return nil
	}
	l.client.leaving.Store(l, nil)
	defer l.client.leaving.Delete(l)
	var result struct{ Deleted, Revision int64 }
	revoke := &call{method: "DELETE", path: "/leases/" + decimal(l.ID), timeout: min(l.ttl, l.client.config.Timeout),
		lingers: true, isWrite: true, mayHaveHappened: l.mayHaveRevoked}
	err := l.client.run(inLane(context.Background(), revocationLane), revoke, &result)
	if l.mayHaveRevoked = revoke.mayHaveHappened; err != nil && !errors.Is(err, ErrLeaseNotFound) {
		return err
	}
	l.isRevoked = true
	if err != nil {
		l.wasGone.Store(!l.mayHaveRevoked)
	} else if lock := l.lock.Load(); lock != nil {
		l.wasGone.Store(lock.hadLostKey(result.Deleted, result.Revision, revoke.timeout))
	}
	return nil
}

// Lost returns why the lease was lost, or nil if it is held, or was until the program ended it.
func (l *Lease) Lost() error {
	if !l.Held() && !errors.Is(context.Cause(l.lifetime), ErrClosed) {
		return context.Cause(l.lifetime)
	}
	if l.wasGone.Load() {
		return ErrLeaseNotFound
	}
	return nil
}

// The last tenth of the TTL allows for clock drift, and for the holder to stop.
func (l *Lease) trustedUntil() time.Time { return l.renewed.Load().Add(l.ttl / 10 * 9) }

func (l *Lease) renew() error {
	for {
		sleep(l.lifetime, time.Until(l.renewed.Load().Add(l.ttl/3)))
		ctx, cancel := context.WithDeadline(inLane(l.lifetime, renewalLane), l.trustedUntil())
		keepAlive := &call{method: "POST", path: "/leases/" + decimal(l.ID) + "/keepalive", timeout: l.ttl}
		err := l.client.run(ctx, keepAlive, &struct{}{})
		if cancel(); !l.Held() || err != nil {
			return err
		}
		l.renewed.Store(&keepAlive.sent)
	}
}

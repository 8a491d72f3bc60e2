package kvstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"os"
	"slices"
	"time"
)

const oneRevisionKeysMax = 1000 // a larger revocation may take several revisions

// Lock is a lock that is held, or an election that was won. Do the protected work with
// [Lease.Context], and end it with [Lease.Release].
type Lock struct {
	*Lease
	// Key is the holder's key.
	Key string
	// FencingToken is higher for each later holder.
	FencingToken int64
}

// Guard returns a condition for transactions that holds only while the lock does.
func (l *Lock) Guard() Condition {
	return Condition{Key(l.Key).CreateRevisionIs(Equal, l.FencingToken).fields, Key(l.Key).LeaseIs(Equal, l.ID).fields}
}

// Proclaim replaces the value that [Client.Leader] returns. It fails with [ErrLeaseNotFound] if the
// lock is lost.
func (l *Lock) Proclaim(ctx context.Context, value []byte) error {
	if l.Held() {
		done, err := l.client.Txn(ctx, Txn{If: []Condition{l.Guard()}, Then: []Op{Put(l.Key, value).WithLease(l.ID)}})
		if err != nil || done.Succeeded {
			return err
		}
	}
	return errorf("lease_not_found", "the lock %q is no longer held", l.Key)
}

// Lock waits for a lock, which outlives a crashed holder by ttl. The context limits only the wait.
func (c *Client) Lock(ctx context.Context, name string, ttl time.Duration) (*Lock, error) {
	return c.Campaign(ctx, name, identity(), ttl)
}

// TryLock is like [Client.Lock], but fails with [ErrLocked] if the lock is taken.
func (c *Client) TryLock(ctx context.Context, name string, ttl time.Duration) (*Lock, error) {
	return c.contend(ctx, name, identity(), ttl, false)
}

// Campaign waits to win an election. It is a [Client.Lock], whose value the others read with
// [Client.Leader].
func (c *Client) Campaign(ctx context.Context, name string, value []byte, ttl time.Duration) (*Lock, error) {
	return c.contend(ctx, name, value, ttl, true)
}

func identity() []byte {
	host, _ := os.Hostname()
	return fmt.Appendf(nil, "%s pid %d", host, os.Getpid())
}

func (c *Client) contend(ctx context.Context, name string, value []byte, ttl time.Duration, waits bool) (*Lock, error) {
	for ctx = inLane(ctx, watchLane); ; pause(ctx, 0) {
		lease, err := c.Lease(ctx, ttl)
		if err == nil {
			c.leaving.Store(lease, nil)
			lock := &Lock{Lease: lease, Key: name + "/" + decimal(lease.ID)}
			if err = lock.acquire(ctx, name, value, waits); err == nil {
				lease.lock.Store(lock)
				c.leaving.Delete(lease)
				return lock, nil
			}
			lock.abandon()
		}
		if ctx.Err() != nil || !errors.Is(err, ErrLeaseNotFound) && !(waits && c.outlasts(err)) {
			return nil, err
		}
	}
}

// Leader returns the item of an election's leader or a lock's holder, or [ErrNotFound].
func (c *Client) Leader(ctx context.Context, name string) (Item, error) {
	queue, _, err := c.queue(ctx, name)
	if err == nil && len(queue) == 0 {
		err = errorf("not_found", "%q has no leader", name)
	}
	if err != nil {
		return Item{}, err
	}
	return queue[0], nil
}

// Observe yields the [Client.Leader] now, and whenever it has changed. Without a leader, that is
// the zero Item. An error is the last element.
func (c *Client) Observe(ctx context.Context, name string) iter.Seq2[Item, error] {
	return sequence(func(visit func(Item) error) error {
		reported := Item{ModRevision: -1}
		return c.followQueue(ctx, name, func(queue []Item, _ Change) (_ Keys, err error) {
			if leader := append(queue, Item{})[0]; leader.Key != reported.Key || leader.ModRevision != reported.ModRevision {
				reported, err = leader, visit(leader)
			}
			return Prefix(name + "/"), err
		})
	})
}

// abandon leaves the queue. An outage must not hold up a caller that has given up.
func (l *Lock) abandon() {
	releasing, finish := context.WithTimeout(context.Background(), linger)
	go func() {
		defer finish()
		_ = l.Release() // or it expires
	}()
	<-releasing.Done()
}

func (l *Lock) owns(item Item) bool {
	return item.CreateRevision == l.FencingToken && item.Lease == l.ID
}

// hadLostKey takes the result of the revocation, and finds a loss that the watch has not reported yet.
func (l *Lock) hadLostKey(deleted, revision int64, timeout time.Duration) bool {
	if deleted == 0 || deleted > oneRevisionKeysMax {
		return deleted == 0
	}
	ctx, cancel := context.WithTimeout(inLane(context.Background(), revocationLane), timeout)
	defer cancel()
	item, _, err := l.client.get(ctx, l.Key, pinned(url.Values{}, revision-1))
	return errors.Is(err, ErrNotFound) || err == nil && !l.owns(item)
}

// follow ends the lease when its key leaves the queue.
func (l *Lock) follow(name string, onFirst func()) {
	removed := errorf("lease_not_found", "the key %q was deleted or put without its lease", l.Key)
	err := l.client.followQueue(l.lifetime, name, func(queue []Item, last Change) (Keys, error) {
		place := slices.IndexFunc(queue, l.owns)
		if place < 0 || last.Key == l.Key && !l.owns(last.Item) {
			return nil, removed
		}
		if place == 0 {
			onFirst()
		}
		return Key(queue[max(place-1, 0)].Key), nil
	})
	if l.end(err); err == removed {
		_ = l.Release() // or a put with the lease would bring the key back to the head of the queue
	}
}

func (l *Lock) acquire(ctx context.Context, name string, value []byte, waits bool) error {
	own, err := l.client.Put(ctx, l.Key, value, WithLease(l.ID))
	if err != nil {
		return err
	}
	l.FencingToken = own.CreateRevision
	waiting, decide := context.WithCancel(l.lifetime)
	defer decide()
	if !waits {
		if queue, _, err := l.client.queue(ctx, name); err != nil || slices.IndexFunc(queue, l.owns) != 0 {
			return cmp.Or(err, ErrLocked)
		}
		decide()
	}
	go l.follow(name, decide)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-waiting.Done():
	}
	if !l.Held() {
		return context.Cause(l.lifetime)
	}
	return nil
}

// followQueue reads the queue again whenever the keys that visit has returned change.
func (c *Client) followQueue(ctx context.Context, name string, visit func([]Item, Change) (Keys, error)) error {
	var last Change
	for ctx = inLane(ctx, watchLane); ; {
		queue, revision, err := c.queue(ctx, name)
		var keys Keys
		if err == nil {
			keys, err = visit(queue, last)
		}
		if err == nil {
			last, err = c.nextChange(ctx, keys, revision)
		}
		if err != nil && !errors.Is(err, ErrCompacted) && !c.outlasts(err) {
			return err
		}
	}
}

// queue returns the holder and the waiters in order. etcd's clients write the lease in hexadecimal.
func (c *Client) queue(ctx context.Context, name string) (queue []Item, revision int64, err error) {
	revision, err = c.list(ctx, name+"/", linearizable(), func(item Item) error {
		if item.Lease != 0 && (item.Key == name+"/"+decimal(item.Lease) || item.Key == fmt.Sprintf("%s/%x", name, item.Lease)) {
			queue = append(queue, item)
		}
		return nil
	})
	slices.SortStableFunc(queue, func(a, b Item) int { return cmp.Compare(a.CreateRevision, b.CreateRevision) })
	return queue, revision, err
}

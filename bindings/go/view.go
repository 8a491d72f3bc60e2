package kvstore

import (
	"context"
	"errors"
	"iter"
	"maps"
	"strings"
	"sync"
	"time"
)

// View is a copy of the keys with a prefix that follows their changes, a whole revision at a time.
// During an outage it keeps its last state. It is safe for concurrent use. Do not change the
// values of its items.
type View struct {
	client   *Client
	prefix   string
	watch    *watch
	lifetime context.Context
	end      context.CancelCauseFunc

	mutex    sync.RWMutex
	items    map[string]Item
	revision int64
	changed  chan struct{} // closed and replaced at each change
}

// View reads the keys with a prefix, and keeps the copy current until [View.Close]. The context
// limits only the first read.
func (c *Client) View(ctx context.Context, prefix string) (*View, error) {
	v := &View{client: c, prefix: prefix, changed: make(chan struct{})}
	if err := v.load(ctx); err != nil {
		return nil, err
	}
	v.watch = c.newWatch(Prefix(prefix))
	v.lifetime, v.end = link(inLane(context.Background(), watchLane), c.lifetime)
	go v.follow()
	return v, nil
}

// Close stops following the changes.
func (v *View) Close() { v.end(ErrClosed) }

// Err is nil while the view follows the changes. Otherwise it is the reason, such as
// [ErrPermissionDenied].
func (v *View) Err() error { return context.Cause(v.lifetime) }

// DisconnectedFor is 0 while the view follows the cluster. Otherwise it is the time since it was
// last known to do so.
func (v *View) DisconnectedFor() time.Duration {
	v.watch.mutex.Lock()
	defer v.watch.mutex.Unlock()
	if v.watch.isConnected && v.Err() == nil {
		return 0
	}
	return max(time.Since(v.watch.currentAt), 1)
}

// Get returns the item of a whole key, including the prefix, without a request. The error is
// [ErrNotFound] or that of [View.Err].
func (v *View) Get(key string) (Item, error) {
	if !strings.HasPrefix(key, v.prefix) {
		return Item{}, invalid("%q is outside the view: pass the whole key, with %q", key, v.prefix)
	}
	v.mutex.RLock()
	defer v.mutex.RUnlock()
	if item, exists := v.items[key]; exists || v.Err() != nil {
		return item, v.Err()
	}
	return Item{}, ErrNotFound
}

// Snapshot returns all items by key, their revision, and [View.Err].
func (v *View) Snapshot() (map[string]Item, int64, error) {
	v.mutex.RLock()
	defer v.mutex.RUnlock()
	return maps.Clone(v.items), v.revision, v.Err()
}

// Updates yields a snapshot now, and after changes. A slow reader skips to the newest state. The
// last element is the error of the context or of [View.Err].
func (v *View) Updates(ctx context.Context) iter.Seq2[map[string]Item, error] {
	return sequence(func(visit func(map[string]Item) error) error {
		for v.Err() == nil {
			v.mutex.RLock()
			items, changed := maps.Clone(v.items), v.changed
			v.mutex.RUnlock()
			if err := visit(items); err != nil {
				return err
			}
			select {
			case <-changed:
			case <-v.lifetime.Done():
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return v.Err()
	})
}

func (v *View) publish(revision int64, apply func()) {
	v.mutex.Lock()
	defer v.mutex.Unlock()
	apply()
	close(v.changed)
	v.revision, v.changed = revision, make(chan struct{})
}

func (v *View) load(ctx context.Context) error {
	items := map[string]Item{}
	revision, err := v.client.list(ctx, v.prefix, linearizable(), func(item Item) error {
		items[item.Key] = item
		return nil
	})
	if err == nil {
		v.publish(revision, func() { v.items = items })
	}
	return err
}

func (v *View) follow() {
	err := v.applyChanges()
	for errors.Is(err, ErrCompacted) || v.client.outlasts(err) {
		v.watch.setConnected(false)
		pause(v.lifetime, 0)
		if err = v.load(v.lifetime); err == nil {
			err = v.applyChanges()
		}
	}
	if v.end(err); !errors.Is(v.Err(), ErrClosed) {
		v.client.logger().Error("a view has stopped", "prefix", v.prefix, "error", err)
	}
}

func (v *View) applyChanges() error {
	var pending []Change
	apply := func() {
		for _, change := range pending {
			if v.items[change.Key] = change.Item; change.Deleted {
				delete(v.items, change.Key)
			}
		}
		pending = nil
	}
	v.watch.next, v.watch.delivered = v.revision+1, 0
	return v.watch.deliverAll(v.lifetime, func(change Change) error {
		if pending = append(pending, change); !change.More {
			v.publish(change.Revision, apply)
		}
		return nil
	})
}

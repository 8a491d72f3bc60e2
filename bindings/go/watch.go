package kvstore

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"sync"
	"time"
)

const (
	watchPath         = "/watch"
	lineBytesMax      = 16 * mib
	idleHeartbeatsMax = 3
)

// WatchOption changes a watch.
type WatchOption func(*watch)

// FromRevision starts a watch at this revision.
func FromRevision(revision int64) WatchOption { return func(w *watch) { w.next = revision } }

// Watch yields each change of a key or a prefix once and in order, also across outages. By default
// it starts when the loop does. An error is the last element: [ErrCompacted] if changes are gone.
func (c *Client) Watch(ctx context.Context, keys Keys, options ...WatchOption) iter.Seq2[Change, error] {
	return sequence(func(visit func(Change) error) error {
		w := c.newWatch(keys)
		for _, option := range options {
			option(w)
		}
		return w.deliverAll(ctx, visit)
	})
}

// OpenWatch is like [Client.Watch], but it starts now: it has every change after this call.
func (c *Client) OpenWatch(ctx context.Context, keys Keys) (iter.Seq2[Change, error], error) {
	revision, err := c.revision(ctx)
	if err != nil {
		return nil, err
	}
	return c.Watch(ctx, keys, FromRevision(revision+1)), nil
}

// nextChange returns the first change after the revision.
func (c *Client) nextChange(ctx context.Context, keys Keys, revision int64) (change Change, err error) {
	for change, err = range c.Watch(ctx, keys, FromRevision(revision+1)) {
		break
	}
	return change, err
}

type watch struct {
	*Client
	keys      Keys
	next      int64
	delivered int // changes of the revision next

	mutex       sync.Mutex // for readers of the next two
	isConnected bool
	currentAt   time.Time // when it was last known to follow the cluster
}

func (c *Client) newWatch(keys Keys) *watch {
	return &watch{Client: c, keys: keys, isConnected: true, currentAt: time.Now()}
}

func (w *watch) setConnected(isConnected bool) {
	if isConnected && !w.isConnected {
		w.inform("a watch has resumed", "keys", w.keys, "after", time.Since(w.currentAt).Round(time.Millisecond))
	} else if w.isConnected && !isConnected {
		w.inform("a watch is disconnected", "keys", w.keys)
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.isConnected = isConnected; isConnected {
		w.currentAt = time.Now()
	}
}

func (w *watch) deliverAll(ctx context.Context, visit func(Change) error) error {
	for ctx = inLane(ctx, watchLane); ; pause(ctx, 0) {
		if err := w.follow(ctx, visit); err != nil && !w.outlasts(err) {
			return err
		}
		if ctx.Err() == nil && w.lifetime.Err() == nil {
			w.setConnected(false)
		}
	}
}

// follow reads one connection. The next one reports an error that persists.
func (w *watch) follow(ctx context.Context, visit func(Change) error) (err error) {
	var awaited int64
	// After a failure, this read also finds a connection to a node that has a leader.
	if w.next == 0 || !w.isConnected {
		if awaited, err = w.revision(ctx); err != nil && (w.next == 0 || !w.outlasts(err)) {
			return err
		}
		w.next = cmp.Or(w.next, awaited+1)
	}
	heartbeat := min(max(w.config.Timeout/3, 100*time.Millisecond), 10*time.Minute)
	call := get(watchPath, selecting(w.keys, url.Values{
		"from_revision": {decimal(w.next)}, "origin": {"true"}, "heartbeat": {duration(heartbeat)}}))
	call.header = http.Header{"Accept": {"application/x-ndjson"}}
	var body stream
	if err := w.run(ctx, call, &body); err != nil {
		return err
	}
	defer body.close()
	defer w.openWatches.add(body.attempt)()
	if err != nil { // only a new revision proves that this node has a leader
		awaited = call.storeRevision + 1
	}
	if call.storeRevision >= awaited {
		w.setConnected(true)
	}
	if err = w.readLines(ctx, &body, awaited, visit); err == nil && ctx.Err() == nil {
		w.demote(body.attempt, body.heardAt)
	}
	return err
}

func (w *watch) readLines(ctx context.Context, body *stream, awaited int64, visit func(Change) error) (err error) {
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, lineBytesMax)
	for repeated, idle := w.delivered, 0; lines.Scan(); {
		var event wireItem
		if len(lines.Bytes()) > 0 && json.Unmarshal(lines.Bytes(), &event) != nil {
			break
		}
		before := w.next
		switch isChange := event.Type == "put" || event.Type == "delete"; {
		case event.Type == "progress" && event.Revision >= w.next:
			w.next, w.delivered, repeated, idle = event.Revision+1, 0, 0, 1
		case event.Type == "progress":
			// A node that is cut off from its cluster still sends heartbeats.
			if idle++; idle%idleHeartbeatsMax == idleHeartbeatsMax-1 {
				if awaited, err = w.revision(ctx); err != nil {
					return err
				}
				before = 0
			} else if idle%idleHeartbeatsMax == 0 && awaited >= w.next {
				return nil
			}
		case isChange && repeated > 0:
			repeated--
		case isChange:
			idle = 0
			if err := w.deliver(ctx, &event, visit); err != nil {
				return err
			}
		}
		if w.next > max(before, awaited) {
			w.setConnected(true)
		}
	}
	return nil
}

func (w *watch) deliver(ctx context.Context, event *wireItem, visit func(Change) error) error {
	if err := w.fetchValue(ctx, event, event.Revision); err != nil {
		return err
	}
	if w.next, w.delivered = event.Revision, w.delivered+1; !event.More {
		w.next, w.delivered = event.Revision+1, 0
	}
	return visit(event.change())
}

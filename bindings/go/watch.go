package kvstore

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"time"
)

const (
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
		w := &watch{Client: c, keys: keys}
		for _, option := range options {
			option(w)
		}
		for {
			if err := w.follow(ctx, visit); err != nil && !c.outlasts(err) {
				return err
			}
			pause(ctx, 0)
		}
	})
}

// waitForChange returns when the keys may have changed after the revision.
func (c *Client) waitForChange(ctx context.Context, keys Keys, revision int64) error {
	for _, err := range c.Watch(ctx, keys, FromRevision(revision+1)) {
		if !errors.Is(err, ErrCompacted) {
			return err
		}
	}
	return nil
}

type watch struct {
	*Client
	keys      Keys
	next      int64
	delivered int // changes of the revision next
}

// follow reads one connection. The next one reports an error that persists.
func (w *watch) follow(ctx context.Context, visit func(Change) error) error {
	if w.next == 0 {
		revision, err := w.revision(ctx)
		if err != nil {
			return err
		}
		w.next = revision + 1
	}
	heartbeat := min(max(w.config.Timeout/3, 100*time.Millisecond), 10*time.Minute)
	call := get("/watch", selecting(w.keys, url.Values{
		"from_revision": {decimal(w.next)}, "origin": {"true"}, "heartbeat": {duration(heartbeat)}}))
	call.header = http.Header{"Accept": {"application/x-ndjson"}}
	var body stream
	if err := w.run(ctx, call, &body); err != nil {
		return err
	}
	defer body.close()
	lines := bufio.NewScanner(&body)
	lines.Buffer(nil, lineBytesMax)
	for repeated, idle := w.delivered, 0; lines.Scan(); {
		var event wireItem
		if len(lines.Bytes()) > 0 && json.Unmarshal(lines.Bytes(), &event) != nil {
			break
		}
		switch isChange := event.Type == "put" || event.Type == "delete"; {
		case event.Type == "progress" && event.Revision >= w.next:
			w.next, w.delivered, repeated, idle = event.Revision+1, 0, 0, 1
		case event.Type == "progress":
			// A node that is cut off from its cluster still sends heartbeats.
			if idle++; idle%idleHeartbeatsMax == 0 {
				if revision, err := w.revision(ctx); err != nil || revision >= w.next {
					return err
				}
			}
		case isChange && repeated > 0:
			repeated--
		case isChange:
			if err := w.deliver(ctx, &event, visit); err != nil {
				return err
			}
		}
	}
	if ctx.Err() == nil {
		w.cluster.demote(call.server)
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

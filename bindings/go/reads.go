package kvstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/url"
	"strings"
	"time"
)

const stallsMax = 5

// ReadOption changes a read. A call fails if an option does not apply to it.
type ReadOption struct {
	name, value string
	revision    *int64
}

// AtRevision reads an earlier state. It fails with [ErrCompacted] if that is gone.
func AtRevision(revision int64) ReadOption {
	return ReadOption{name: "revision", value: decimal(revision)}
}

// KeysOnly omits the values of a list or a history.
func KeysOnly() ReadOption { return ReadOption{name: "keys_only", value: "true"} }

// Reverse lists the keys in descending order.
func Reverse() ReadOption { return ReadOption{name: "reverse", value: "true"} }

// StoreRevision makes a read store the revision of its result, even if it finds no
// key. Watch from the next one.
func StoreRevision(target *int64) ReadOption { return ReadOption{revision: target} }

func reportRevision(options []ReadOption, revision int64) {
	for _, option := range options {
		if option.revision != nil {
			*option.revision = revision
		}
	}
}

// Get returns the item of a key, or [ErrNotFound].
func (c *Client) Get(ctx context.Context, key string, options ...ReadOption) (Item, error) {
	item, revision, err := c.get(ctx, key, c.read(options))
	reportRevision(options, revision)
	return item, err
}

// GetJSON is like [Client.Get], and also decodes the value into target.
func (c *Client) GetJSON(ctx context.Context, key string, target any, options ...ReadOption) (Item, error) {
	item, err := c.Get(ctx, key, options...)
	if err != nil {
		return item, err
	}
	if err := json.Unmarshal(item.Value, target); err != nil {
		return item, fmt.Errorf("kvstore: the value of %q: %w", key, err)
	}
	return item, nil
}

// Download writes the value of a key to target in bounded memory, and returns its size.
func (c *Client) Download(ctx context.Context, key string, target io.Writer, options ...ReadOption) (int64, error) {
	return c.download(ctx, key, target, c.read(options), options...)
}

// Count returns the number of keys with a prefix.
func (c *Client) Count(ctx context.Context, prefix string, options ...ReadOption) (int, error) {
	query := selecting(Prefix(prefix), c.read(options))
	query.Set("count_only", "true")
	var result page
	err := c.run(ctx, get("/kv", query), &result)
	reportRevision(options, result.Revision)
	return result.Count, err
}

// List yields the items with a prefix in the order of their keys, all from one revision. An error
// is the last element.
func (c *Client) List(ctx context.Context, prefix string, options ...ReadOption) iter.Seq2[Item, error] {
	return sequence(func(visit func(Item) error) error {
		_, err := c.list(ctx, prefix, c.read(options), visit, options...)
		return err
	})
}

// History yields the retained changes of a key or a prefix, newest first. An error is the last
// element.
func (c *Client) History(ctx context.Context, keys Keys, options ...ReadOption) iter.Seq2[Change, error] {
	return sequence(func(visit func(Change) error) error {
		var replaced int64
		return c.pages(ctx, "/history", selecting(keys, c.read(options)), func(page *page) error {
			reportRevision(options, page.Revision)
			for _, event := range page.Events {
				// The version that a compaction kept is readable only at a later revision.
				revision := event.Revision
				if revision < page.Oldest {
					revision = cmp.Or(replaced, page.Revision+1) - 1
				}
				if err := c.fetchValue(ctx, &event, revision); err != nil {
					return err
				}
				if err := visit(event.change()); err != nil {
					return err
				}
				replaced = event.Revision
			}
			return nil
		})
	})
}

var errStopped = errors.New("the loop has ended")

func sequence[T any](produce func(visit func(T) error) error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		err := produce(func(element T) error {
			if !yield(element, nil) {
				return errStopped
			}
			return nil
		})
		if err != nil && err != errStopped {
			yield(*new(T), err)
		}
	}
}

func keyPath(key string) string { return "/kv/" + strings.ReplaceAll(url.PathEscape(key), ".", "%2E") }

func linearizable() url.Values { return url.Values{"consistency": {"linearizable"}} }

// pinned changes a query to read at a revision. Any node that has reached it can serve it.
func pinned(query url.Values, revision int64) url.Values {
	query.Set("revision", decimal(revision))
	query.Set("min_revision", decimal(revision))
	query.Set("consistency", "stale")
	query.Del("max_staleness")
	return query
}

func (c *Client) read(options []ReadOption) url.Values {
	query := url.Values{}
	if c.config.Consistency != "" {
		query.Set("consistency", string(c.config.Consistency))
	}
	if c.config.MaxStaleness != 0 {
		query.Set("max_staleness", duration(c.config.MaxStaleness))
	}
	for _, option := range options {
		if option.name != "" {
			query.Set(option.name, option.value)
		}
	}
	return query
}

func (c *Client) get(ctx context.Context, key string, query url.Values) (Item, int64, error) {
	var result wireItem
	call := get(keyPath(key), query)
	err := c.run(ctx, call, &result)
	if errors.Is(err, ErrNotFound) {
		err = errorf("not_found", "the key %q does not exist", key)
	}
	return result.item(), call.storeRevision, err
}

type page struct {
	Items, Events []wireItem
	Count         int
	Cursor        string
	Revision      int64
	Oldest        int64 `json:"oldest_revision"`
}

func (c *Client) pages(ctx context.Context, path string, query url.Values, visit func(*page) error) error {
	for {
		var page page
		if err := c.run(ctx, get(path, query), &page); err != nil {
			return err
		}
		if err := visit(&page); err != nil || page.Cursor == "" {
			return err
		}
		pinned(query, page.Revision).Set("cursor", page.Cursor)
	}
}

func (c *Client) list(ctx context.Context, prefix string, query url.Values, visit func(Item) error,
	options ...ReadOption) (revision int64, err error) {
	err = c.pages(ctx, "/kv", selecting(Prefix(prefix), query), func(page *page) error {
		revision = page.Revision
		reportRevision(options, revision)
		for _, item := range page.Items {
			if err := c.fetchValue(ctx, &item, revision); err != nil {
				return err
			}
			if err := visit(item.item()); err != nil {
				return err
			}
		}
		return nil
	})
	return revision, err
}

// fetchValue reads a value that was too large for its page or stream.
func (c *Client) fetchValue(ctx context.Context, item *wireItem, revision int64) error {
	if item.OmittedBytes == 0 {
		return nil
	}
	var value bytes.Buffer
	_, err := c.download(ctx, item.item().Key, &value, pinned(url.Values{}, revision))
	item.Value = value.Bytes()
	return err
}

func (c *Client) download(ctx context.Context, key string, target io.Writer, query url.Values, options ...ReadOption) (int64, error) {
	if laneOf(ctx) == ordinaryLane {
		wait := &call{timeout: c.config.Timeout, deadline: time.Now().Add(c.config.Timeout)}
		if err := c.enter(ctx, c.downloads, wait, "it waited for earlier downloads of this client"); err != nil {
			return 0, err
		}
		defer func() { <-c.downloads }()
	}
	query.Set("raw", "true")
	sink := &checkedSink{target: target}
	for stalls := 0; stalls < stallsMax; stalls++ {
		var body stream
		call, before := get(keyPath(key), query), sink.written
		if err := c.run(ctx, call, &body); err != nil {
			return sink.written, err
		}
		reportRevision(options, call.storeRevision)
		_, err := io.CopyN(io.Discard, &body, before)
		if err == nil {
			_, err = io.Copy(sink, &body)
		}
		if body.close(); err == nil || sink.err != nil || ctx.Err() != nil {
			return sink.written, err
		}
		if sink.written > before {
			stalls = 0
		}
		pinned(query, call.storeRevision)
		c.demote(body.attempt, body.heardAt)
	}
	return sink.written, errorf("unavailable", "the download keeps breaking after %d bytes", sink.written)
}

// checkedSink tells the errors of the target from those of the server.
type checkedSink struct {
	target  io.Writer
	written int64
	err     error
}

func (s *checkedSink) Write(data []byte) (n int, _ error) {
	n, s.err = s.target.Write(data)
	s.written += int64(n)
	return n, s.err
}

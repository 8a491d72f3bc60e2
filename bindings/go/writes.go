package kvstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

// WriteOption changes a write. A call fails if an option does not apply to it.
type WriteOption func(*call)

// WithTTL deletes the key after this time. 0 means never.
func WithTTL(ttl time.Duration) WriteOption {
	return func(c *call) {
		if ttl != 0 {
			c.query.Set("ttl", duration(ttl))
		}
	}
}

// WithLease deletes the key when the lease with this id ends. 0 means no lease.
func WithLease(id int64) WriteOption {
	return func(c *call) {
		if id != 0 {
			c.query.Set("lease", decimal(id))
		}
	}
}

// IfRevision fails with [ErrConditionFailed] unless the key has this ModRevision. That of a
// missing key is 0.
func IfRevision(revision int64) WriteOption {
	if revision == 0 {
		return IfAbsent()
	}
	return func(c *call) { c.header.Set("If-Match", `"`+decimal(revision)+`"`) }
}

// IfAbsent fails with [ErrConditionFailed] if the key exists.
func IfAbsent() WriteOption { return func(c *call) { c.header.Set("If-None-Match", "*") } }

// IdempotencyKey replaces the random key of a write. Calls with the same key take effect once.
func IdempotencyKey(key string) WriteOption { return func(c *call) { c.idempotencyKey = key } }

func write(method, path string, options []WriteOption) *call {
	c := &call{method: method, path: path, query: url.Values{}, header: http.Header{}}
	for _, option := range options {
		option(c)
	}
	if c.idempotencyKey == "" {
		var random [16]byte
		rand.Read(random[:]) // it never returns an error
		c.idempotencyKey, c.hasRandomKey = hex.EncodeToString(random[:]), true
	}
	return c
}

// Put stores a value, and returns the new version.
func (c *Client) Put(ctx context.Context, key string, value []byte, options ...WriteOption) (Item, error) {
	call := write("PUT", keyPath(key), options)
	call.allowSharing(key, value)
	item, err := c.put(ctx, call, func() io.Reader { return bytes.NewReader(value) }, int64(len(value)))
	if err == nil {
		item.Value = value
	}
	return item, err
}

// PutJSON is [Client.Put] for the JSON encoding of value.
func (c *Client) PutJSON(ctx context.Context, key string, value any, options ...WriteOption) (Item, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return Item{}, err
	}
	return c.Put(ctx, key, data, options...)
}

// Upload is [Client.Put] for the first size bytes of a source such as a file, in bounded memory.
func (c *Client) Upload(ctx context.Context, key string, source io.ReaderAt, size int64, options ...WriteOption) (Item, error) {
	if size < 0 {
		return Item{}, invalid("the size is %d, but must not be negative", size)
	}
	upload, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	body := func() io.Reader { return io.NewSectionReader(checkedSource{source, abort}, 0, size) }
	call := write("PUT", keyPath(key), options)
	call.hasSource = true
	item, err := c.put(upload, call, body, size)
	if cause := context.Cause(upload); err != nil && cause != nil && ctx.Err() == nil {
		err = fmt.Errorf("cannot read the value: %w (%w)", cause, err)
	}
	return item, err
}

// checkedSource ends the upload at an error, for which no other server would help.
type checkedSource struct {
	source io.ReaderAt
	abort  context.CancelCauseFunc
}

func (s checkedSource) ReadAt(buffer []byte, offset int64) (int, error) {
	n, err := s.source.ReadAt(buffer, offset)
	if n < len(buffer) {
		s.abort(err)
	}
	return n, err
}

func (c *Client) put(ctx context.Context, call *call, body func() io.Reader, size int64) (Item, error) {
	call.body, call.size = body, size
	var result writeResult
	err := c.run(ctx, call, &result)
	return result.item(), err
}

// Delete removes a key, and reports whether it existed.
func (c *Client) Delete(ctx context.Context, key string, options ...WriteOption) (bool, error) {
	var result writeResult
	call := write("DELETE", keyPath(key), options)
	call.allowSharing(key, nil)
	err := c.run(ctx, call, &result)
	return result.Deleted != 0, err
}

// DeletePrefix removes the keys with a prefix that is not empty, and returns their number.
func (c *Client) DeletePrefix(ctx context.Context, prefix string, options ...WriteOption) (int, error) {
	call := write("DELETE", "/kv", options)
	call.query.Set("prefix", prefix)
	var result writeResult
	err := c.run(ctx, call, &result)
	return result.Deleted, err
}

// Update stores what change returns for the current item, with the key's lease or full TTL. A
// missing key has the zero Item. After a conflicting write, it calls change again. An error from
// change ends the update.
func (c *Client) Update(ctx context.Context, key string, change func(Item) ([]byte, error)) (Item, error) {
	for conflicts := 0; ; conflicts++ {
		old, _, err := c.get(ctx, key, linearizable())
		if err != nil && !errors.Is(err, ErrNotFound) {
			return Item{}, err
		}
		value, err := change(old)
		if err != nil {
			return Item{}, err
		}
		item, err := c.Put(ctx, key, value, IfRevision(old.ModRevision), WithLease(old.Lease), WithTTL(old.TTL))
		if !errors.Is(err, ErrConditionFailed) {
			return item, err
		}
		pause(ctx, conflicts)
	}
}

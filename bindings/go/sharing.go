package kvstore

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	sharedPath     = "/writes"
	groupSizeMax   = 32
	sharedBytesMax = 16 << 10 // of a key and its value
	gatherTime     = time.Millisecond
	suspension     = time.Minute // after a refusal, such as that of a proxy
)

// sharing sends concurrent puts and deletes in one request. A group leaves once it has half of the
// writes in progress, so two groups take turns.
type sharing struct {
	sync.Mutex
	writers        atomic.Int32
	open           *group
	suspendedUntil time.Time
}

type group struct {
	calls   []*call
	results []writeResult
	request call
	failure error
	timer   *time.Timer
	done    chan struct{}
}

type writeResult struct {
	wireItem
	Deleted int        `json:"deleted"`
	Error   *wireError `json:"error"`
}

// allowSharing marks a put or a delete that has neither a condition nor the caller's idempotency key.
func (c *call) allowSharing(key string, value []byte) {
	if len(c.header) == 0 && c.hasRandomKey && len(key)+len(value) <= sharedBytesMax {
		c.key, c.value = key, value
	}
}

// share returns false if the write must continue alone.
func (c *Client) share(ctx context.Context, call *call, result *writeResult) bool {
	if ctx.Done() != nil {
		call.value = bytes.Clone(call.value) // the group may outlive this call
	}
	s := &c.sharing
	s.Lock()
	if time.Now().Before(s.suspendedUntil) {
		s.Unlock()
		return false
	}
	if s.open == nil {
		g := &group{done: make(chan struct{})}
		g.timer, s.open = time.AfterFunc(gatherTime, func() { c.sendIfOpen(g) }), g
	}
	g, place := s.open, len(s.open.calls)
	g.calls = append(g.calls, call)
	isFull := 2*len(g.calls) >= int(s.writers.Load()) || len(g.calls) == groupSizeMax
	if isFull {
		s.open = nil
	}
	s.Unlock()
	if isFull && g.timer.Stop() && ctx.Done() == nil {
		c.sendGroup(g)
	} else if isFull {
		go c.sendGroup(g) // the others need it even if this caller leaves
	}
	select {
	case <-g.done:
	case <-ctx.Done():
		g.request.isDeserted.Store(true)
		call.doubt(true)
		return false
	}
	if call.doubt(g.request.mayHaveHappened); g.results == nil {
		call.failure = g.failure
		return false
	}
	if failure := g.results[place].Error; failure != nil {
		call.doubt(failure.mayHaveHappened())
		return false
	}
	*result = g.results[place]
	result.Key = call.key
	return true
}

func (c *Client) sendIfOpen(g *group) {
	c.sharing.Lock()
	isOpen := c.sharing.open == g
	if isOpen {
		c.sharing.open = nil
	}
	if c.sharing.Unlock(); isOpen {
		c.sendGroup(g)
	}
}

func (c *Client) sendGroup(g *group) {
	defer close(g.done)
	if len(g.calls) == 1 {
		return
	}
	shared, body := &g.request, operationsOf(g.calls)
	shared.method, shared.path, shared.header = "POST", sharedPath, http.Header{"Content-Type": {"application/octet-stream"}}
	shared.body, shared.size = func() io.Reader { return bytes.NewReader(body) }, int64(len(body))
	shared.isWrite, shared.timeout = true, c.config.Timeout
	for _, call := range g.calls {
		if shared.timeout = min(shared.timeout, call.timeout); call.deadline.After(shared.deadline) {
			shared.deadline = call.deadline
		}
	}
	for _, call := range g.calls { // only a context can end the wait for the group
		if !call.hasContextDeadline && call.deadline.Before(shared.deadline) {
			shared.deadline = call.deadline
		}
	}
	var response struct{ Results []writeResult }
	var failure *Error
	g.failure = c.tryServers(context.Background(), shared, &response)
	switch err := g.failure; {
	case err == nil && len(response.Results) == len(g.calls):
		g.results = response.Results
	case err == nil:
		shared.doubt(true)
	case errors.As(err, &failure) && (failure.Code == "unknown_route" || strings.HasPrefix(failure.Code, "http_")):
		c.sharing.Lock()
		c.sharing.suspendedUntil = time.Now().Add(suspension)
		c.sharing.Unlock()
	}
}

// operationsOf needs no escapes: the library has produced all its text.
func operationsOf(calls []*call) []byte {
	size := 0
	for _, call := range calls {
		size += 200 + base64.StdEncoding.EncodedLen(len(call.key)) + len(call.value)
	}
	out := append(make([]byte, 0, size), `{"operations":[`...)
	for _, call := range calls {
		out = base64.StdEncoding.AppendEncode(append(out, `{"key_base64":"`...), []byte(call.key))
		out = append(append(out, `","idempotency_key":"`...), call.idempotencyKey...)
		out = strconv.AppendInt(append(out, `","idempotency_revision":`...), call.revision, 10)
		if ttl := call.query.Get("ttl"); ttl != "" {
			out = append(out, `,"ttl":"`+ttl+`"`...)
		}
		if lease := call.query.Get("lease"); lease != "" {
			out = append(out, `,"lease":`+lease...)
		}
		if call.method == "DELETE" {
			out = append(out, `,"op":"delete"},`...)
		} else {
			out = append(strconv.AppendInt(append(out, `,"op":"put","value_bytes":`...), call.size, 10), "},"...)
		}
	}
	out = append(bytes.TrimSuffix(out, []byte(",")), "]}\n"...)
	for _, call := range calls {
		out = append(out, call.value...)
	}
	return out
}

package kvstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	mib          = 1 << 20
	revisionMark = ";revision="
	firstPause   = 50 * time.Millisecond
)

// Calls wait only for those of their own lane. All but ordinary ones outlast refusals.
type lane int

const (
	ordinaryLane lane = iota
	watchLane
	renewalLane
	revocationLane
)

type laneKey struct{}

func inLane(ctx context.Context, l lane) context.Context { return context.WithValue(ctx, laneKey{}, l) }

func laneOf(ctx context.Context) lane {
	l, _ := ctx.Value(laneKey{}).(lane)
	return l
}

// call is a request, and the state of its attempts.
type call struct {
	method, path   string
	query          url.Values
	header         http.Header
	body           func() io.Reader
	size           int64
	idempotencyKey string // only writes of keys have one
	timeout        time.Duration
	hasSource      bool // which may call this client
	hasRandomKey   bool
	key            string // set if the write can share a request
	value          []byte
	lingers        bool // it outlives Close for a moment
	acceptsStandby bool // an old result does no harm

	deadline           time.Time
	hasContextDeadline bool
	revision           int64 // the newest that was known before the first attempt
	isWrite            bool
	seeksLeader        bool
	mayHaveHappened    bool
	hasLoggedInAgain   bool
	isDeserted         atomic.Bool // a caller has left this shared request, so no further attempt may start
	failure            error       // of the request that it shared, or of an earlier try during a switch
	attempts           int
	sent               time.Time // when the successful attempt began
	storeRevision      int64     // of the final response
	role               string    // likewise, from X-Kvstore-Site
	batchRefusal       string    // its message, if a standby has refused operations
}

func (c *call) doubt(mayHaveHappened bool) {
	c.mayHaveHappened = c.mayHaveHappened || c.isWrite && mayHaveHappened
}
func (c *call) transferTime() time.Duration { return time.Duration(c.size) * (time.Second / mib) }
func (c *call) isCheap() bool               { return c.size < mib && c.path != loginPath }

// needsPrimary is true for a read that has not asked for old data. A watch only delivers its changes late.
func (c *call) needsPrimary() bool {
	isRead := c.path == "/txn" || c.path == "/batch" || c.method == "GET" && c.path != watchPath
	return isRead && !c.isWrite && !c.acceptsStandby && c.query.Get("consistency") != string(Stale)
}

func (c *call) unavailable(reason string) error {
	return errorf("unavailable", "no success within %v: %s", c.timeout.Round(time.Millisecond), reason)
}

// within makes c a step of parent.
func (c *call) within(parent *call) *call {
	c.deadline, c.hasContextDeadline, c.timeout, c.lingers = parent.deadline, parent.hasContextDeadline, parent.timeout, parent.lingers
	return c
}

func get(path string, query url.Values) *call { return &call{method: "GET", path: path, query: query} }

func post(path string, document any) *call {
	body, _ := json.Marshal(document) // only strings, bytes and integers
	return &call{method: "POST", path: path, header: http.Header{"Content-Type": {"application/json"}},
		body: func() io.Reader { return bytes.NewReader(body) }, size: int64(len(body))}
}

func backoff(attempt int) time.Duration {
	half := min(firstPause<<min(attempt, 10), 500*time.Millisecond) / 2
	return half + rand.N(half)
}

func pause(ctx context.Context, attempt int) { sleep(ctx, backoff(attempt)) }

func sleep(ctx context.Context, duration time.Duration) {
	select {
	case <-time.After(duration):
	case <-ctx.Done():
	}
}

func (c *Client) budget(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(c.config.Timeout, time.Until(deadline))
	}
	return c.config.Timeout
}

// Every user may read an empty range.
func revisionCall() *call {
	return get("/kv", url.Values{"start": {"0"}, "end": {"0"}, "consistency": {"linearizable"}})
}

func (c *Client) revision(ctx context.Context) (int64, error) {
	var page page
	err := c.run(ctx, revisionCall(), &page)
	return page.Revision, err
}

// run decodes the response into result, or leaves it open if that is a *stream.
func (c *Client) run(ctx context.Context, call *call, result any) error {
	if !isVisible(call.idempotencyKey) {
		return invalid("the idempotency key must consist of visible ASCII characters")
	}
	call.timeout = cmp.Or(call.timeout, c.config.Timeout)
	call.deadline = time.Now().Add(call.timeout + call.transferTime())
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(call.deadline) {
		call.deadline, call.hasContextDeadline, call.timeout = deadline, true, min(call.timeout, time.Until(deadline))
	}
	key, suffix, _ := strings.Cut(call.idempotencyKey, revisionMark)
	if revision, err := strconv.ParseInt(cmp.Or(suffix, "0"), 10, 64); err == nil && revision > 0 && key != "" {
		call.idempotencyKey, call.revision, call.mayHaveHappened = key, revision, true
	}
	slots := c.slots[laneOf(ctx)]
	if call.hasSource {
		slots = c.uploads
	} else if call.path == watchPath { // open watches must not wait for new ones
		slots = c.openings
	}
	err := c.enter(ctx, slots, call, "it waited for earlier calls of this client")
	if err == nil {
		defer func() { <-slots }()
		c.bytesInProgress.Add(call.size)
		defer c.bytesInProgress.Add(-call.size)
		if call.idempotencyKey == "" {
			return c.trySites(ctx, call, result)
		}
		err = c.write(ctx, call, result)
	}
	// A failed condition is the stored result of all attempts.
	if err != nil && call.mayHaveHappened && !errors.Is(err, ErrConditionFailed) {
		return unknownOutcome(err, call)
	}
	return err
}

func (c *Client) enter(ctx context.Context, slots chan<- struct{}, call *call, reason string) error {
	select {
	case slots <- struct{}{}:
		return nil
	default:
	}
	var expired <-chan time.Time
	if !call.hasContextDeadline {
		expired = time.After(time.Until(call.deadline))
	}
	select {
	case slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.lifetimeOf(call).Done():
		return ErrClosed
	case <-expired:
		return call.unavailable(reason)
	}
}

func (c *Client) write(ctx context.Context, call *call, result any) error {
	spareTime := call.timeout / 6
	if call.isWrite = true; call.revision == 0 {
		if _, err := c.token(ctx, call); err != nil { // a login also gives the revision
			return err
		}
		// With an old revision, the cluster could not tell whether a retry is safe.
		if c.cluster.isRevisionOld() && c.cluster.lastLatency() < spareTime {
			lookup := revisionCall().within(call)
			lookup.acceptsStandby = true // which then refuses the write itself
			if err := c.trySites(ctx, lookup, &struct{}{}); err != nil {
				return err
			}
		}
		_, call.revision = c.cluster.known()
	}
	call.seeksLeader = call.isCheap() && c.cluster.beginSearch(2*spareTime)
	if call.key != "" && !call.seeksLeader && laneOf(ctx) == ordinaryLane && c.cluster.lastLatency() < spareTime && ctx.Err() == nil {
		defer c.sharing.writers.Add(-1)
		if c.sharing.writers.Add(1) > 2 && c.share(ctx, call, result.(*writeResult)) {
			return nil
		}
	}
	for {
		err := c.trySites(ctx, call, result)
		if !errors.Is(err, errTooOld) || call.mayHaveHappened {
			return err
		}
		_, newest := c.cluster.known()
		if newest == call.revision {
			pause(ctx, call.attempts)
		}
		call.revision = newest
	}
}

func decimal(number int64) string { return strconv.FormatInt(number, 10) }

func duration(d time.Duration) string {
	return decimal((d + time.Millisecond - 1).Milliseconds()) + "ms"
}

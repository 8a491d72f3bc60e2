package kvstore

// Failover and safe retries. docs/client-rules.md has the rules.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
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

var errSilent = errors.New("no response in time")

// call is a request, and the state of its attempts.
type call struct {
	method, path   string
	query          url.Values
	header         http.Header
	body           func() io.Reader
	size           int64
	idempotencyKey string // only writes of keys have one
	timeout        time.Duration

	revision         int64
	seeksLeader      bool
	mayHaveHappened  bool
	hasLoggedInAgain bool
	server, token    string    // of the latest attempt
	sent             time.Time // likewise
}

func get(path string, query url.Values) *call { return &call{method: "GET", path: path, query: query} }

func post(path string, document any) *call {
	body, _ := json.Marshal(document) // only strings, bytes and integers
	return &call{method: "POST", path: path, header: http.Header{"Content-Type": {"application/json"}},
		body: func() io.Reader { return bytes.NewReader(body) }, size: int64(len(body))}
}

// stream is an open response. A read fails if the server is silent for too long.
type stream struct {
	*http.Response
	watchdog *time.Timer
	patience time.Duration
	cancel   context.CancelCauseFunc
}

func (s *stream) Read(buffer []byte) (int, error) {
	s.watchdog.Reset(s.patience)
	defer s.watchdog.Stop()
	return s.Body.Read(buffer)
}

func (s *stream) close() {
	s.cancel(nil)
	s.Body.Close()
}

func pause(ctx context.Context, attempt int) {
	half := min(firstPause<<min(attempt, 10), 500*time.Millisecond) / 2
	sleep(ctx, half+rand.N(half))
}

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

// revision returns that of the cluster. Every user may read an empty range.
func (c *Client) revision(ctx context.Context) (int64, error) {
	var page page
	err := c.run(ctx, get("/kv", url.Values{"start": {"0"}, "end": {"0"}, "consistency": {"linearizable"}}), &page)
	return page.Revision, err
}

// run decodes the response into result, or leaves it open if that is a *stream.
func (c *Client) run(ctx context.Context, call *call, result any) error {
	if !isVisible(call.idempotencyKey) {
		return invalid("the idempotency key must consist of visible ASCII characters")
	}
	started := time.Now()
	key, suffix, _ := strings.Cut(call.idempotencyKey, revisionMark)
	if revision, err := strconv.ParseInt(cmp.Or(suffix, "0"), 10, 64); err == nil && revision > 0 && key != "" {
		call.idempotencyKey, call.revision, call.mayHaveHappened = key, revision, true
	} else if call.idempotencyKey != "" {
		// With an old revision, the cluster could not tell whether a retry is safe.
		if c.cluster.isRevisionOld() {
			if _, err := c.revision(ctx); err != nil {
				return err
			}
		}
		_, call.revision = c.cluster.known()
	}
	err := c.runRounds(ctx, call, started, result)
	// A failed condition is the stored result of all attempts.
	if err != nil && call.mayHaveHappened && !errors.Is(err, ErrConditionFailed) {
		return unknownOutcome(err, call)
	}
	return err
}

func (c *Client) runRounds(ctx context.Context, call *call, started time.Time, result any) (err error) {
	transfer := time.Duration(call.size) * (time.Second / mib)
	timeout := cmp.Or(call.timeout, c.config.Timeout)
	deadline, share := started.Add(timeout+transfer), min(timeout, c.budget(ctx))/3+transfer
	call.seeksLeader = call.idempotencyKey != "" && call.size < mib && c.cluster.beginSearch()
	failures := map[string]string{}
	for round := 0; time.Now().Before(deadline) && c.interruption(ctx) == nil; round++ {
		areAllWrong, code := true, ""
		for _, call.server = range c.order(ctx, c.config.ReadNearest && call.method == "GET") {
			if call.path != loginPath {
				if call.token, err = c.token(ctx, deadline); err != nil {
					return err
				}
			}
			limit := min(share, time.Until(deadline))
			if limit <= 0 {
				return c.exhausted(ctx, timeout, failures)
			}
			switch failure := c.attempt(ctx, call, limit, result); {
			case failure == nil:
				if c.hasSucceeded.Store(true); call.seeksLeader {
					c.cluster.promote(call.server)
				}
				return nil
			case !failure.retries:
				return failure
			case c.interruption(ctx) != nil:
				return c.exhausted(ctx, timeout, failures)
			default:
				failures[call.server] = call.server + ": " + failure.Message
				areAllWrong, code = areAllWrong && failure.isWrongServer, failure.Code
				if failure.Code != "not_leader" {
					c.cluster.demote(call.server)
				}
			}
		}
		if areAllWrong {
			return &Error{Code: code, Message: join(failures)}
		}
		call.seeksLeader = false
		pause(ctx, round)
	}
	return c.exhausted(ctx, timeout, failures)
}

func join(failures map[string]string) string {
	return strings.Join(slices.Sorted(maps.Values(failures)), "; ")
}

func (c *Client) exhausted(ctx context.Context, timeout time.Duration, failures map[string]string) error {
	reasons := join(failures)
	switch err := c.interruption(ctx); {
	case err == nil:
		return errorf("unavailable", "no success within %v: %s", timeout.Round(time.Millisecond), reasons)
	case reasons != "":
		return fmt.Errorf("%w: %s", err, reasons)
	default:
		return err
	}
}

func (c *Client) attempt(ctx context.Context, call *call, limit time.Duration, result any) *Error {
	ctx, cancel := c.link(ctx)
	watchdog := time.AfterFunc(limit, func() { cancel(errSilent) })
	defer watchdog.Stop()
	isWrite := call.idempotencyKey != ""
	response, sends, err := c.send(ctx, call, limit)
	// net/http itself repeats a request whose connection broke.
	call.mayHaveHappened = call.mayHaveHappened || isWrite && sends > 1
	isOurs := err == nil && c.cluster.observe(response.Header)
	isSuccess := isOurs && response.StatusCode < 300 && response.Header.Get("X-Kvstore-Cluster") != ""
	open, streams := result.(*stream)
	if streams && isSuccess {
		*open = stream{response, watchdog, c.config.Timeout, cancel}
		return nil
	}
	defer cancel(nil)
	var body bytes.Buffer
	if err == nil {
		defer response.Body.Close()
		body.Grow(int(min(response.ContentLength, 4*mib)) + bytes.MinRead)
		var source io.Reader = response.Body
		if response.ContentLength > 0 { // otherwise it may be endless
			source = &stream{response, watchdog, limit, cancel}
		}
		_, err = body.ReadFrom(source)
	}
	switch {
	case err != nil:
		call.mayHaveHappened = call.mayHaveHappened || isWrite && sends > 0
		return retry("", cmp.Or(context.Cause(ctx), err).Error())
	case !isOurs:
		call.mayHaveHappened = call.mayHaveHappened || isWrite && response.StatusCode != http.StatusMisdirectedRequest
		id, _ := c.cluster.known()
		return &Error{Code: "wrong_cluster", Message: "it is not of the cluster " + id, retries: true, isWrongServer: true}
	case response.StatusCode == http.StatusMultiStatus:
		if failure := temporaryFailureInBatch(body.Bytes()); failure != nil {
			call.mayHaveHappened = isWrite
			return failure
		}
	}
	if isSuccess && json.Unmarshal(body.Bytes(), result) == nil {
		return nil
	}
	return c.refusal(call, response.StatusCode, body.Bytes())
}

// send also returns how often the request may have been sent.
func (c *Client) send(ctx context.Context, call *call, limit time.Duration) (*http.Response, int32, error) {
	// The server's timeout is shorter, so that it can say what happened.
	target := call.server + c.root + call.path + "?timeout=" + duration(limit/10*9)
	if call.seeksLeader {
		target += "&forward=false"
	}
	if len(call.query) > 0 {
		target += "&" + call.query.Encode()
	}
	var body io.Reader
	if call.size > 0 {
		body = call.body()
	}
	var sends atomic.Int32
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sends.Add(1) }})
	request, err := http.NewRequestWithContext(ctx, call.method, target, body)
	if err != nil {
		return nil, 0, err
	}
	request.ContentLength = call.size
	maps.Copy(request.Header, call.header)
	if call.token != "" {
		request.Header.Set("Authorization", "Bearer "+call.token)
	}
	if id, _ := c.cluster.known(); id != "" {
		request.Header.Set("X-Kvstore-Cluster", id)
	}
	if call.idempotencyKey != "" {
		request.Header.Set("Idempotency-Key", call.idempotencyKey)
		request.Header.Set("Idempotency-Revision", decimal(call.revision))
	}
	call.sent = time.Now()
	response, err := c.transport.RoundTrip(request)
	return response, sends.Load(), err
}

func (c *Client) refusal(call *call, status int, body []byte) *Error {
	var document struct{ Error wireError }
	e := &document.Error
	if json.Unmarshal(body, &document) != nil || e.Committed == "" {
		isRefused := status >= 300 && status < 500
		call.mayHaveHappened = call.mayHaveHappened || call.idempotencyKey != "" && !isRefused
		failure := retry(fmt.Sprint("http_", status), fmt.Sprintf("HTTP %d, not from kvstore's HTTP API", status))
		failure.isWrongServer = isRefused && status != http.StatusTooManyRequests
		return failure
	}
	switch {
	case e.Code == "request_too_old":
		if e.Retryable = !call.mayHaveHappened; e.Retryable {
			_, call.revision = c.cluster.known()
		}
	case e.Committed != "no":
		e.Retryable, call.mayHaveHappened = true, call.idempotencyKey != ""
	case status == http.StatusUnauthorized && c.config.User != "" && call.token != "" && !call.hasLoggedInAgain:
		e.Retryable, call.hasLoggedInAgain = true, true
		c.session.discard(call.token)
	}
	scheme, _, _ := strings.Cut(call.server, "//")
	for _, host := range e.Hosts {
		if server, err := c.config.serverURL(scheme + "//" + host.Address); err == nil {
			c.cluster.add(server, true)
		}
	}
	return &Error{Code: e.Code, Message: e.Message, status: status, retries: e.Retryable}
}

func decimal(number int64) string { return strconv.FormatInt(number, 10) }

func duration(d time.Duration) string {
	return decimal((d + time.Millisecond - 1).Milliseconds()) + "ms"
}

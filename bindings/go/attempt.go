package kvstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"sync/atomic"
	"time"
)

const responseBytesMax = 256 * mib

var errSilent = errors.New("no response in time")

// attempt is one request to one server.
type attempt struct {
	route
	server, token string
	sent, ends    time.Time
	isLate        bool
	request       *http.Request
	cancel        context.CancelCauseFunc
	watchdog      *time.Timer
	heardAfter    atomic.Int64 // the time from sent to the latest part of the body

	response *http.Response
	body     bytes.Buffer
	isOpen   bool // the body is a stream that has not been read
	err      error
}

func (c *Client) newAttempt(ctx context.Context, call *call, server, token string, limit time.Duration) *attempt {
	a := &attempt{server: server, token: token, sent: time.Now()}
	ctx, a.cancel = link(context.WithValue(ctx, routeKey{}, &a.route), c.lifetimeOf(call))
	a.ends, a.watchdog = a.sent.Add(limit), time.AfterFunc(limit, func() { a.cancel(errSilent) })
	// The server's timeout is shorter, so that it can say what happened.
	target := server + c.root + call.path + "?timeout=" + duration(max(limit/2, min(limit/10*9, limit-100*time.Millisecond)))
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
	if a.request, a.err = http.NewRequestWithContext(ctx, call.method, target, body); a.err != nil {
		return a
	}
	a.request.ContentLength = call.size
	header := a.request.Header
	maps.Copy(header, call.header)
	if token != "" {
		header.Set("Authorization", "Bearer "+token)
	}
	if id, _ := c.cluster.known(); id != "" {
		header.Set("X-Kvstore-Cluster", id)
	}
	if call.idempotencyKey != "" {
		header.Set("Idempotency-Key", call.idempotencyKey)
		header.Set("Idempotency-Revision", decimal(call.revision))
	}
	return a
}

// run sends the request and reads the response, for as long as its bytes keep arriving.
func (a *attempt) run(transport http.RoundTripper, streams bool, silence time.Duration) {
	defer a.watchdog.Stop()
	if a.err != nil {
		a.cancel(nil)
		return
	}
	a.response, a.err = transport.RoundTrip(a.request)
	if a.isOpen = a.err == nil && streams && a.isSuccess(); a.isOpen {
		return
	}
	defer a.cancel(nil)
	if a.err == nil {
		defer a.response.Body.Close()
		if a.isMarked() || a.response.StatusCode >= 300 { // another program's response may be endless
			a.err = a.readBody(silence)
		}
	}
	if a.err != nil {
		a.err = cmp.Or(context.Cause(a.request.Context()), a.err)
	}
}

func (a *attempt) readBody(silence time.Duration) error {
	for a.body.Grow(int(min(a.response.ContentLength, 4*mib)) + bytes.MinRead); a.body.Len() < responseBytesMax; {
		a.body.Grow(1)
		buffer := a.body.AvailableBuffer()[:a.body.Available()]
		n, err := a.response.Body.Read(buffer)
		if a.body.Write(buffer[:n]); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if a.isMarked() {
			a.heardAfter.Store(int64(time.Since(a.sent)))
			a.watchdog.Reset(max(silence, time.Until(a.ends)))
		}
	}
	return errors.New("the response is too large")
}

func (a *attempt) isMarked() bool  { return a.response.Header.Get("X-Kvstore-Cluster") != "" }
func (a *attempt) isSuccess() bool { return a.response.StatusCode < 300 && a.isMarked() }

func (a *attempt) close() {
	if a.isOpen {
		a.response.Body.Close()
	}
	a.cancel(nil)
}

// stream is an open response. A read fails if the server is silent for too long.
type stream struct {
	*attempt
	patience time.Duration
	heardAt  time.Time
}

func (s *stream) Read(buffer []byte) (int, error) {
	s.watchdog.Reset(s.patience)
	defer s.watchdog.Stop()
	n, err := s.response.Body.Read(buffer)
	if n > 0 {
		s.heardAt = time.Now()
	}
	return n, err
}

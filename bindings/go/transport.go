package kvstore

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	idleTimeMax      = 30 * time.Second
	sweepInterval    = time.Second
	headBytesMax     = 256 << 10
	smallRequestSize = 64 << 10
)

// transport is a pool of HTTP/1.1 connections. Unlike [http.Transport], it never repeats a request,
// can drop the connections of one server, and works on the caller's goroutine. With
// [http.Transport], concurrent gets take more CPU time than with etcd's client.
type transport struct {
	dialer
	idleMax  int // for each server
	mutex    sync.Mutex
	idle     map[origin][]*connection // the newest last
	sweeper  *time.Timer              // set while there may be idle connections
	isClosed bool
}

type origin struct{ scheme, host string }

// route tells an attempt what the transport did with its request.
type route struct {
	origin     atomic.Pointer[origin]
	address    atomic.Pointer[string]
	connection atomic.Pointer[connection]
}

type routeKey struct{}

// mayHaveSent is also true if the program's own transport took the request.
func (r *route) mayHaveSent() bool { return r.origin.Load() == nil || r.connection.Load() != nil }

type connection struct {
	socket  net.Conn // below TLS
	origin  origin
	address string
	input   io.LimitedReader
	reader  *bufio.Reader
	writer  *bufio.Writer
	heardAt time.Time
	node    string // that last responded; guarded by the transport
}

func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx := request.Context()
	route, _ := ctx.Value(routeKey{}).(*route)
	trace := httptrace.ContextClientTrace(ctx)
	if trace != nil && trace.GetConn != nil {
		trace.GetConn(request.URL.Host)
	}
	c, err := t.connect(ctx, request, route)
	if err != nil {
		return nil, err
	}
	if isReused := !c.heardAt.IsZero(); trace != nil && trace.GotConn != nil {
		trace.GotConn(httptrace.GotConnInfo{Conn: c.socket, Reused: isReused, WasIdle: isReused})
	}
	body := &responseBody{transport: t, connection: c, written: make(chan struct{}), isBorrowing: request.GetBody != nil}
	body.stop = context.AfterFunc(ctx, func() { c.socket.Close() })
	// After a failed write, the server's response says why.
	write := func() {
		body.hasSentAll.Store(cmp.Or(request.Write(c.writer), c.writer.Flush()) == nil)
		close(body.written)
	}
	if request.ContentLength <= smallRequestSize {
		write()
	} else {
		go write()
	}
	if c.input.N = headBytesMax; trace != nil && trace.GotFirstResponseByte != nil {
		if _, err := c.reader.Peek(1); err == nil {
			trace.GotFirstResponseByte()
		}
	}
	for {
		response, err := http.ReadResponse(c.reader, request)
		if err != nil {
			body.Close()
			return nil, err
		}
		if response.StatusCode >= http.StatusOK {
			c.input.N, body.node = math.MaxInt64, response.Header.Get("X-Kvstore-Node")
			body.source, body.keepsAlive, response.Body = response.Body, !response.Close, body
			return response, nil
		}
	}
}

func (t *transport) connect(ctx context.Context, request *http.Request, r *route) (*connection, error) {
	if r == nil {
		r = new(route)
	}
	origin := origin{request.URL.Scheme, request.URL.Host}
	if r.origin.Store(&origin); ctx.Err() != nil {
		return nil, ctx.Err()
	}
	c := t.take(origin)
	for ; c != nil && (time.Since(c.heardAt) > idleTimeMax || !c.isQuiet()); c = t.take(origin) {
		c.socket.Close()
	}
	if c == nil {
		socket, stream, err := t.dial(ctx, request.URL, r)
		if err != nil {
			return nil, err
		}
		c = &connection{socket: socket, origin: origin, input: io.LimitedReader{R: stream},
			writer: bufio.NewWriterSize(struct{ io.Writer }{stream}, 16<<10)}
		if c.reader = bufio.NewReader(&c.input); r.address.Load() != nil {
			c.address = *r.address.Load()
		}
	}
	r.address.Store(&c.address)
	r.connection.Store(c)
	return c, nil
}

// isQuiet is false if the server has closed an idle connection.
func (c *connection) isQuiet() bool {
	if time.Since(c.heardAt) < time.Millisecond {
		return true
	}
	if isQuiet, ok := peek(c.socket); ok {
		return isQuiet
	}
	// This check has to wait, so a connection in use is spared it.
	if time.Since(c.heardAt) < 100*time.Millisecond || c.socket.SetReadDeadline(time.Now().Add(time.Millisecond)) != nil {
		return true
	}
	_, err := c.socket.Read(make([]byte, 1))
	failure, ok := err.(net.Error)
	return ok && failure.Timeout() && c.socket.SetReadDeadline(time.Time{}) == nil
}

func (t *transport) take(origin origin) (c *connection) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if idle := t.idle[origin]; len(idle) > 0 {
		c, t.idle[origin] = idle[len(idle)-1], idle[:len(idle)-1]
	}
	return c
}

func (t *transport) keep(c *connection, node string) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	c.heardAt, c.node = time.Now(), node
	idle := append(t.idle[c.origin], c)
	if t.isClosed || len(idle) > t.idleMax {
		idle[0].socket.Close()
		idle = idle[1:]
	}
	if t.idle[c.origin] = idle; t.sweeper == nil && !t.isClosed {
		t.sweeper = time.AfterFunc(sweepInterval, t.sweep)
	}
}

// sweep closes the connections that have been idle for too long.
func (t *transport) sweep() {
	t.closeIdle(func(*connection) bool { return false })
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if len(t.idle) > 0 {
		t.sweeper.Reset(sweepInterval)
	} else {
		t.sweeper = nil
	}
}

// forget keeps only the connections on which another node has responded meanwhile.
func (t *transport) forget(failed *route, since time.Time) {
	if address := failed.address.Load(); address != nil {
		t.avoid(*address)
	}
	origin, own := failed.origin.Load(), failed.connection.Load()
	t.closeIdle(func(c *connection) bool {
		return origin != nil && c.origin == *origin && (!c.heardAt.After(since) || own != nil && c.node == own.node)
	})
}

func (t *transport) close() {
	t.mutex.Lock()
	t.isClosed = true
	t.mutex.Unlock()
	t.closeIdle(func(*connection) bool { return true })
}

func (t *transport) closeIdle(matches func(*connection) bool) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	for origin, idle := range t.idle {
		t.idle[origin] = slices.DeleteFunc(idle, func(c *connection) bool {
			closes := matches(c) || time.Since(c.heardAt) > idleTimeMax
			if closes {
				c.socket.Close()
			}
			return closes
		})
		if len(t.idle[origin]) == 0 {
			delete(t.idle, origin)
		}
	}
}

// responseBody returns its connection to the pool if it was read to the end.
type responseBody struct {
	transport              *transport
	connection             *connection
	source                 io.Reader
	stop                   func() bool
	written                chan struct{}
	hasSentAll             atomic.Bool
	isBorrowing            bool // the request is in the memory of the caller
	node                   string
	keepsAlive, isComplete bool
}

func (b *responseBody) Read(buffer []byte) (int, error) {
	n, err := b.source.Read(buffer)
	b.isComplete = err == io.EOF
	return n, err
}

func (b *responseBody) Close() error {
	switch c := b.connection; {
	case !b.stop(): // closed already, or by the context
	case b.isComplete && b.keepsAlive && c.reader.Buffered() == 0 && b.hasSentAll.Load():
		b.transport.keep(c, b.node)
	default:
		c.socket.Close()
	}
	if b.isBorrowing {
		<-b.written
	}
	return nil
}

package kvstore

// Failover and safe retries. bindings/BEHAVIOR.md has the rules.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

const (
	parallelMax    = 3
	slowLink       = 32 << 10 // bytes per second; a second copy of a request would compete for it
	crowd          = 64       // further calls for leases would need too many descriptors to overlap
	patienceMin    = time.Second
	attemptTimeMin = 250 * time.Millisecond // a shorter attempt would only make the outcome unknown
	attemptTimeMax = 24 * time.Hour
	noKeyspace     = "keyspace_not_found"
)

// failover runs the attempts of a call. A late one continues beside the next, and the first result counts.
type failover struct {
	*Client
	ctx                           context.Context
	call                          *call
	result                        any
	parallelMax                   int
	share, patience               time.Duration
	lastStart, nextAt             time.Time
	isPersistent, isNear, streams bool

	pending          []*attempt
	finished         chan *attempt
	untried          []string
	rounds, refusals int
	failures         map[string]*Error
	verdict          error // final, unless an attempt in progress succeeds
}

func (c *Client) tryServers(ctx context.Context, call *call, result any) error {
	f := &failover{Client: c, ctx: ctx, call: call, result: result, finished: make(chan *attempt, parallelMax),
		isPersistent: laneOf(ctx) != ordinaryLane && c.hasSucceeded.Load(),
		isNear:       c.config.ReadNearest && call.method == "GET",
		share:        min(call.timeout, c.config.Timeout)/3 + call.transferTime()}
	_, f.streams = result.(*stream)
	switch f.patience = max(patienceMin, 3*c.cluster.lastLatency()); {
	case call.path == loginPath: // which is expensive to repeat
		f.patience *= 2
	case laneOf(ctx) == revocationLane: // a closing client waits only a second for it
		f.patience /= 2
	case !call.isCheap():
		f.patience = f.share
	}
	f.patience = min(f.patience, f.share)
	if f.parallelMax = parallelMax; laneOf(ctx) >= renewalLane && len(c.slots[laneOf(ctx)]) > crowd {
		f.parallelMax = 1
	}
	if f.lastStart = call.deadline.Add(-min(call.timeout/10, attemptTimeMin)); !f.mayStart() {
		return f.exhausted()
	}
	first, err := f.prepare()
	if err != nil {
		return err
	}
	// The usual call needs no other goroutine.
	outcome := make(chan error, 1)
	relief := time.AfterFunc(f.patience, func() { outcome <- f.supervise() })
	if f.execute(first); relief.Stop() {
		return f.supervise()
	}
	return <-outcome
}

func (f *failover) mayStart() bool {
	return f.verdict == nil && len(f.pending) < f.parallelMax && time.Now().Before(f.lastStart) && f.interruption() == nil
}

func (f *failover) interruption() error {
	if f.lifetimeOf(f.call).Err() != nil {
		return ErrClosed
	}
	return f.ctx.Err()
}

func (f *failover) demotePending() {
	for _, a := range f.pending {
		if !a.isLate {
			a.isLate = true
			f.demote(a, a.sent)
		}
	}
}

func (f *failover) prepare() (*attempt, error) {
	if len(f.untried) == 0 {
		f.untried = f.order(f.ctx, f.isNear)
		f.call.seeksLeader = f.call.seeksLeader && f.rounds == 0
		f.rounds++
	}
	if f.call.path == watchPath {
		sleep(f.ctx, f.openWatches.pause())
	}
	token, err := f.token(f.ctx, f.call)
	if err != nil {
		return nil, err
	}
	limit := min(max(time.Until(f.call.deadline), time.Millisecond), attemptTimeMax)
	if len(f.pending) == f.parallelMax-1 { // the last one makes room for further servers
		short := min(f.share, 2*f.patience)
		if len(f.pending) == 0 {
			short *= time.Duration(1 + f.call.attempts)
		}
		limit = min(limit, short)
	}
	a := f.newAttempt(f.ctx, f.call, f.untried[0], token, limit)
	f.untried, f.pending, f.nextAt = f.untried[1:], append(f.pending, a), a.sent.Add(f.patience)
	f.call.attempts++
	return a, nil
}

func (f *failover) execute(a *attempt) {
	a.run(f.roundTripper, f.streams, f.share)
	f.finished <- a
}

func (f *failover) supervise() error {
	defer f.abandon()
	for len(f.pending) > 0 || f.mayStart() {
		if a := f.wait(); a != nil {
			if isFinal, err := f.conclude(a); isFinal {
				return err
			}
		} else if f.mayStart() && f.isDue() {
			if f.demotePending(); f.call.isDeserted.Load() {
				return ErrClosed
			}
			if a, f.verdict = f.prepare(); a != nil {
				go f.execute(a)
			}
		}
	}
	if f.verdict != nil {
		return f.verdict
	}
	return f.exhausted()
}

// wait returns a finished attempt, or nil when the next one may be due.
func (f *failover) wait() *attempt {
	if len(f.finished) > 0 || len(f.pending) > 0 && !f.mayStart() {
		return <-f.finished
	}
	select {
	case a := <-f.finished:
		return a
	case <-time.After(min(time.Until(f.nextAt), time.Until(f.lastStart))):
	case <-f.ctx.Done():
	case <-f.lifetimeOf(f.call).Done():
	}
	return nil
}

// isDue is false while requests may be queuing for a slow link, or the bytes of a response keep arriving.
func (f *failover) isDue() bool {
	patience := min(f.share, f.patience+time.Duration(f.bytesInProgress.Load())*(time.Second/slowLink))
	for _, a := range f.pending {
		if !a.isLate && time.Since(a.sent) < patience {
			f.nextAt = a.sent.Add(patience)
			return false
		}
		if heard := time.Duration(a.heardAfter.Load()); heard > 0 && time.Since(a.sent) < heard+f.patience {
			f.nextAt = a.sent.Add(heard + f.patience)
			return false
		}
	}
	return true
}

func (f *failover) abandon() {
	for _, a := range f.pending {
		a.cancel(nil)
	}
	for range f.pending {
		a := <-f.finished
		a.close()
		f.call.doubt(a.mayHaveSent())
	}
}

func (f *failover) conclude(a *attempt) (isFinal bool, _ error) {
	f.pending = slices.DeleteFunc(f.pending, func(other *attempt) bool { return other == a })
	failure := f.judge(a)
	if failure != nil && failure.retries {
		a.close()
		f.note(a, failure)
		switch {
		case f.call.path != sharedPath:
		case strings.HasPrefix(failure.Code, "http_"):
			return true, failure
		case len(f.pending) == 0:
			return true, f.exhausted()
		}
		return false, nil
	}
	f.call.sent, f.call.storeRevision = a.sent, numberIn(a.response.Header, "X-Kvstore-Revision")
	f.call.role, _, _ = strings.Cut(a.response.Header.Get(siteField), " ")
	if f.call.isCheap() {
		f.cluster.latency.Store(int64(time.Since(a.sent)))
	}
	if f.call.attempts > 1 && !f.isNear {
		f.cluster.promote(a.server)
	}
	if failure == nil || failure.Code == "not_found" {
		f.noteSuccess(f.streams)
	}
	if failure == nil {
		return true, nil
	}
	f.decide(failure)
	return !f.call.isWrite || errors.Is(failure, ErrConditionFailed), failure
}

func (f *failover) decide(verdict error) {
	f.verdict = cmp.Or(f.verdict, verdict)
	for _, a := range f.pending {
		a.watchdog.Reset(min(f.share, time.Until(a.ends)))
	}
}

func (f *failover) note(a *attempt, failure *Error) {
	// The caller's own deadline may be shorter than our patience. Locks cancel their watches routinely.
	isRoutine := f.ctx.Err() != nil && laneOf(f.ctx) != ordinaryLane && time.Since(a.sent) < 100*time.Millisecond
	if failure.Code != "not_leader" && failure.Code != "invalid_token" && !isRoutine {
		f.demote(a, a.sent)
	}
	if f.interruption() != nil || a.err != nil && f.call.hasContextDeadline && time.Now().After(f.call.deadline) {
		return
	}
	if f.failures == nil {
		f.failures = map[string]*Error{}
	}
	if f.failures[a.server], f.nextAt = failure, time.Now(); len(f.untried) == 0 {
		f.nextAt = f.nextAt.Add(backoff(f.rounds - 1))
	}
	if absence := f.absence(); absence != nil {
		f.decide(absence)
		return
	}
	if !failure.isWrongServer || f.isPersistent {
		return
	}
	// A single address gets a second try, which may reach another node.
	if f.refusals++; f.refusals > 1 && f.areAllWrong() {
		f.decide(f.exhausted())
	}
}

// absence returns an error if all servers lack the keyspace. A silent one counts unless the client has a cluster.
func (f *failover) absence() (absence *Error) {
	id, _ := f.cluster.known()
	for _, server := range f.order(f.ctx, false) {
		switch failure := f.failures[server]; {
		case failure != nil && failure.Code == noKeyspace:
			absence = &Error{Code: failure.Code, Message: failure.Message, status: failure.status}
		case failure == nil || failure.Code != "" || id != "":
			return nil
		}
	}
	return absence
}

func (f *failover) areAllWrong() bool {
	return !slices.ContainsFunc(f.order(f.ctx, false), func(server string) bool {
		return f.failures[server] == nil || !f.failures[server].isWrongServer
	})
}

func (f *failover) exhausted() error {
	var reasons []string
	code := noKeyspace
	for _, server := range slices.Sorted(maps.Keys(f.failures)) {
		failure := f.failures[server]
		if failure.status == http.StatusUnauthorized && f.interruption() == nil {
			return failure
		}
		if failure.Code != noKeyspace {
			code = failure.Code
		}
		reasons = append(reasons, server+": "+failure.Message)
	}
	text := strings.Join(reasons, "; ")
	if f.interruption() == nil && f.areAllWrong() {
		return &Error{Code: code, Message: text}
	}
	if f.interruption() == nil && f.call.hasContextDeadline {
		<-f.ctx.Done()
	}
	switch err := f.interruption(); {
	case err == nil && text == "" && errors.Is(f.call.failure, ErrUnavailable):
		return f.call.failure
	case err == nil:
		return f.call.unavailable(cmp.Or(text, errSilent.Error()))
	case text != "":
		return fmt.Errorf("%w: %s", err, text)
	default:
		return err
	}
}

// judge stores the result of a successful attempt.
func (f *failover) judge(a *attempt) *Error {
	switch {
	case a.err != nil:
		if f.call.path != watchPath && !a.mayHaveSent() && lacksDescriptors(a.err) {
			f.openWatches.shed()
		}
		f.call.doubt(a.mayHaveSent())
		return retry("", a.err.Error())
	case !f.observe(a.server, a.response):
		f.call.doubt(a.response.StatusCode != http.StatusMisdirectedRequest)
		id, _ := f.cluster.known()
		return &Error{Code: "wrong_cluster", Message: "it is not of the cluster " + id, retries: true, isWrongServer: true}
	case a.isOpen:
		*f.result.(*stream) = stream{a, f.config.Timeout, time.Now()}
		return nil
	case a.response.StatusCode == http.StatusMultiStatus && f.call.path == "/batch":
		if failure := f.call.checkBatch(a.body.Bytes()); failure != nil {
			f.call.doubt(true)
			return failure
		}
	}
	quick, isQuick := f.result.(interface{ scan([]byte) bool })
	if a.isSuccess() && (isQuick && quick.scan(a.body.Bytes()) || json.Unmarshal(a.body.Bytes(), f.result) == nil) {
		return nil
	}
	return f.refusal(a)
}

func (f *failover) refusal(a *attempt) *Error {
	var document struct{ Error wireError }
	e, status := &document.Error, a.response.StatusCode
	if json.Unmarshal(a.body.Bytes(), &document) != nil || e.Committed == "" {
		isRefused := status >= 300 && status < 500
		f.call.doubt(!isRefused)
		failure := retry(fmt.Sprint("http_", status), fmt.Sprintf("HTTP %d (%s), not from kvstore's HTTP API", status, http.StatusText(status)))
		isTemporary := status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
		failure.isWrongServer = isRefused && !isTemporary && !f.isPersistent
		return failure
	}
	switch {
	case e.Code == noKeyspace && a.response.Header.Get(siteField) == "absent": // the primary may have it
		return &Error{Code: e.Code, Message: e.Message, status: status, retries: true, isWrongServer: true}
	case e.Code == "wrong_cluster" && f.cluster.moves.Load() > 0: // the request named the cluster that the client has left
		e.Retryable, f.untried = true, slices.Insert(f.untried, 0, a.server)
	case e.mayHaveHappened():
		e.Retryable = true
		f.call.doubt(true)
	case status == http.StatusUnauthorized && a.token != "": // a file may be about to change
		e.Retryable = f.replaceToken(a.token, f.call) || f.isPersistent && f.secret.followsFile()
	}
	for _, host := range e.Hosts {
		f.learn(host.Address, a.server)
	}
	return &Error{Code: e.Code, Message: e.Message, status: status, retries: e.Retryable}
}

func (c *Client) demote(a *attempt, since time.Time) {
	c.cluster.demote(a.server)
	c.transport.forget(&a.route, since)
	if own, ok := c.roundTripper.(interface{ CloseIdleConnections() }); ok {
		own.CloseIdleConnections()
	}
}

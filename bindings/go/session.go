package kvstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const loginPath = "/auth/login"

type session struct {
	sync.Mutex
	token            string
	renewAt          time.Time
	login            *login // in progress
	rejectedPassword string
}

type login struct {
	done  chan struct{}
	token string
	err   error
}

// current returns the token, and whether the caller must renew it.
func (s *session) current(renewal time.Duration) (string, bool) {
	s.Lock()
	defer s.Unlock()
	isDue := s.token != "" && time.Now().After(s.renewAt)
	if isDue {
		s.renewAt = time.Now().Add(renewal)
	}
	return s.token, isDue
}

// replaceToken reports whether the call's next attempt will have another token.
func (c *Client) replaceToken(rejected string, call *call) bool {
	if c.config.User == "" {
		return c.secret.text(0) != rejected
	}
	c.session.Lock()
	defer c.session.Unlock()
	if c.session.token == rejected && !call.hasLoggedInAgain {
		c.session.token, call.hasLoggedInAgain = "", true
	}
	return c.session.token != rejected
}

func (c *Client) token(ctx context.Context, parent *call) (string, error) {
	if c.config.User == "" {
		return c.secret.text(time.Second), nil
	}
	if parent.path == loginPath {
		return "", nil
	}
	if token, isDue := c.session.current(c.config.Timeout); token != "" {
		if isDue { // a call reports a failure when the old session has ended
			go c.logIn(c.lifetime, &call{timeout: c.config.Timeout, deadline: time.Now().Add(c.config.Timeout)})
		}
		return token, nil
	}
	token, err := c.sharedLogin(ctx, parent)
	// The file may be about to change. Repeating a wrong password would lock the user out.
	waits := errors.Is(err, ErrUnauthenticated) && laneOf(ctx) != ordinaryLane && c.hasSucceeded.Load() && c.secret.followsFile()
	for waits && time.Now().Before(parent.deadline) && ctx.Err() == nil && c.lifetime.Err() == nil {
		if pause(ctx, 2); !c.isPasswordRejected() {
			return c.sharedLogin(ctx, parent)
		}
	}
	return token, err
}

// isPasswordRejected is true if there is no session, and another login would fail too.
func (c *Client) isPasswordRejected() bool {
	password := c.secret.text(0)
	c.session.Lock()
	defer c.session.Unlock()
	return c.session.token == "" && c.session.rejectedPassword == password
}

func (c *Client) sharedLogin(ctx context.Context, parent *call) (string, error) {
	for {
		l, isOwn := c.joinLogin(ctx, parent)
		var expired <-chan time.Time
		if !isOwn && !parent.hasContextDeadline {
			expired = time.After(time.Until(parent.deadline))
		}
		select {
		case <-l.done:
		case <-ctx.Done():
			return "", fmt.Errorf("%w: the login did not complete", ctx.Err())
		case <-expired:
			return "", parent.unavailable("the login did not complete")
		}
		// Another caller's login may have failed in a way that this one outlasts.
		if l.err == nil || isOwn || errors.Is(l.err, ErrUnauthenticated) && c.isPasswordRejected() {
			return l.token, l.err
		}
	}
}

// joinLogin starts a login unless one is in progress. It outlasts its caller's context, or callers
// with little time would never get a session.
func (c *Client) joinLogin(ctx context.Context, parent *call) (l *login, isOwn bool) {
	s := &c.session
	s.Lock()
	defer s.Unlock()
	if s.login != nil {
		return s.login, false
	}
	if l = (&login{done: make(chan struct{}), token: s.token}); l.token != "" {
		close(l.done)
		return l, true
	}
	limits := new(call).within(parent)
	if limits.hasContextDeadline = false; parent.hasContextDeadline && time.Until(parent.deadline) < c.config.Timeout {
		limits.deadline = time.Now().Add(c.config.Timeout)
	}
	s.login = l
	go func() {
		defer close(l.done)
		l.token, l.err = c.logIn(context.WithoutCancel(ctx), limits)
		s.Lock()
		defer s.Unlock()
		s.login = nil
	}()
	return l, true
}

func (c *Client) logIn(ctx context.Context, parent *call) (string, error) {
	var result struct {
		Token string
		TTL   int64 `json:"ttl_ms"`
	}
	password := c.secret.text(0)
	login := post(loginPath, map[string]string{"user": c.config.User, "password": password}).within(parent)
	err := c.trySites(ctx, login, &result)
	c.session.Lock()
	defer c.session.Unlock()
	if errors.Is(err, ErrUnauthenticated) {
		c.session.rejectedPassword = password
	}
	if err != nil {
		return "", err
	}
	c.session.token = result.Token
	c.session.renewAt = login.sent.Add(time.Duration(result.TTL) * time.Millisecond / 4 * 3)
	return result.Token, nil
}

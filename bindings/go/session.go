package kvstore

import (
	"context"
	"errors"
	"sync"
	"time"
)

const loginPath = "/auth/login"

type session struct {
	sync.Mutex
	token   string
	renewAt time.Time
	login   chan struct{} // full while a call logs in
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
	password := c.secret.text(0)
	token, err := c.sharedLogin(ctx, parent)
	// The file may be about to change. Repeating a wrong password would lock the user out.
	waits := errors.Is(err, ErrUnauthenticated) && laneOf(ctx) != ordinaryLane && c.hasSucceeded.Load() && c.secret.followsFile()
	for waits && time.Now().Before(parent.deadline) && ctx.Err() == nil && c.lifetime.Err() == nil {
		if pause(ctx, 2); c.secret.text(0) != password {
			return c.sharedLogin(ctx, parent)
		}
	}
	return token, err
}

func (c *Client) sharedLogin(ctx context.Context, parent *call) (string, error) {
	if err := c.enter(ctx, c.session.login, parent, "the login did not complete"); err != nil {
		return "", err
	}
	defer func() { <-c.session.login }()
	if token, _ := c.session.current(0); token != "" {
		return token, nil
	}
	return c.logIn(ctx, parent)
}

func (c *Client) logIn(ctx context.Context, parent *call) (string, error) {
	var result struct {
		Token string
		TTL   int64 `json:"ttl_ms"`
	}
	login := post(loginPath, map[string]string{"user": c.config.User, "password": c.secret.text(0)}).within(parent)
	if err := c.tryServers(ctx, login, &result); err != nil {
		return "", err
	}
	c.session.Lock()
	defer c.session.Unlock()
	c.session.token = result.Token
	c.session.renewAt = login.sent.Add(time.Duration(result.TTL) * time.Millisecond / 4 * 3)
	return result.Token, nil
}

package kvstore

import (
	"context"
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

func (s *session) discard(token string) {
	s.Lock()
	defer s.Unlock()
	if s.token == token {
		s.token = ""
	}
}

func (c *Client) token(ctx context.Context, deadline time.Time) (string, error) {
	if c.config.User == "" {
		return c.config.Token, nil
	}
	if token, isDue := c.session.current(c.config.Timeout); token != "" {
		if isDue {
			go c.logIn(c.lifetime, c.config.Timeout) // a call reports a failure when the old session has ended
		}
		return token, nil
	}
	select {
	case c.session.login <- struct{}{}:
		defer func() { <-c.session.login }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	if token, _ := c.session.current(0); token != "" {
		return token, nil
	}
	return c.logIn(ctx, max(time.Until(deadline), 1))
}

func (c *Client) logIn(ctx context.Context, timeout time.Duration) (string, error) {
	var result struct {
		Token string
		TTL   int64 `json:"ttl_ms"`
	}
	login := post(loginPath, map[string]string{"user": c.config.User, "password": c.config.Password})
	login.timeout = timeout
	if err := c.run(ctx, login, &result); err != nil {
		return "", err
	}
	c.session.Lock()
	defer c.session.Unlock()
	c.session.token = result.Token
	c.session.renewAt = login.sent.Add(time.Duration(result.TTL) * time.Millisecond / 4 * 3)
	return result.Token, nil
}

package kvstore

// Takes a call from a standby to its primary. See "Two sites" in bindings/BEHAVIOR.md.

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	siteField      = "X-Kvstore-Site"
	searchTimeout  = 2 * time.Second
	searchInterval = 5 * time.Second
)

// site is what a response says about its cluster.
type site struct {
	cluster, field, role string
	epoch                int
	primaries            []string // of that epoch and the ones before
}

func siteOf(header http.Header) site {
	s := site{cluster: header.Get("X-Kvstore-Cluster"), field: header.Get(siteField)}
	s.primaries = []string{s.cluster}
	if words := strings.Fields(s.field); len(words) > 1 {
		if epoch, err := strconv.Atoi(words[1]); err == nil && epoch >= 0 {
			s.role, s.epoch, s.primaries = words[0], epoch, append(s.primaries, words[2:]...)
		}
	}
	if s.role != "primary" && len(s.primaries) > 1 {
		s.primaries = s.primaries[1:]
	}
	return s
}

// finding is what the servers say if none is a new primary. Later values take precedence.
type finding int

const (
	foundOnlyOwn finding = iota
	foundUnknown
	foundSwitching
)

type search struct {
	started time.Time
	moves   int64
	done    chan struct{}
	found   finding
	isDone  bool
}

type searches struct {
	sync.Mutex // also for found and isDone
	latest     *search
}

// observe returns false for the response of another cluster.
func (c *Client) observe(response *http.Response) bool {
	isOwn, hasLeft := c.cluster.observe(response, c.config.Cluster == "")
	if hasLeft {
		c.openWatches.reopen()
	}
	return isOwn
}

func (c *Client) trySites(ctx context.Context, call *call, result any) error {
	for {
		moves := c.cluster.moves.Load()
		call.isFromStandby, call.batchRefusal = false, ""
		err := c.tryServers(ctx, call, result)
		if err == nil && (!call.isFromStandby || call.isWrite && call.batchRefusal == "") || !c.repeats(ctx, call, moves, err) {
			return err
		}
		if open, ok := result.(*stream); ok && err == nil {
			open.close()
		}
		reflect.ValueOf(result).Elem().SetZero()
		call.hasLoggedInAgain, call.seeksLeader = false, false // a session belongs to one cluster
	}
}

// repeats returns true if the client has moved, or if the call has waited for a switch.
func (c *Client) repeats(ctx context.Context, call *call, moves int64, err error) bool {
	refusal, failure := call.batchRefusal, &Error{}
	if errors.As(err, &failure) && failure.Code == "standby" {
		refusal = failure.Message
	} else if !call.isFromStandby && failure.Code != "wrong_cluster" && failure.status != http.StatusUnauthorized {
		return false
	}
	if c.cluster.moves.Load() == moves && call.isFromStandby && c.config.Cluster == "" {
		found := c.findPrimary(ctx, call, moves, refusal != "")
		waits := refusal != "" && (found == foundSwitching || found == foundUnknown && laneOf(ctx) == renewalLane)
		if waits && c.cluster.moves.Load() == moves {
			call.failure = call.unavailable(refusal + "; no other site has taken over yet: see 'mirror status'")
			sleep(ctx, min(time.Until(call.deadline), backoff(call.attempts-1)))
			return true
		}
	}
	return c.cluster.moves.Load() != moves
}

// findPrimary asks all servers for their cluster. Calls share a search that began after their requests.
func (c *Client) findPrimary(ctx context.Context, call *call, moves int64, isRefused bool) finding {
	ctx, cancel := context.WithTimeout(ctx, time.Until(call.deadline)/2)
	defer cancel()
	c.searches.Lock()
	defer c.searches.Unlock()
	for {
		s := c.searches.latest
		if s != nil && s.moves == moves && s.isDone {
			age := call.sent.Sub(s.started)
			if age <= 0 || !isRefused && (s.found == foundOnlyOwn || s.found == foundUnknown && age < searchInterval) {
				return s.found
			}
		}
		if s == nil || s.moves != moves || s.isDone {
			s = &search{started: time.Now(), moves: moves, done: make(chan struct{})}
			c.searches.latest = s
			go c.runSearch(s)
		}
		c.searches.Unlock()
		select {
		case <-s.done:
		case <-ctx.Done():
		}
		if c.searches.Lock(); ctx.Err() != nil || c.cluster.moves.Load() != moves {
			return max(s.found, foundUnknown)
		}
	}
}

func (c *Client) runSearch(s *search) {
	defer close(s.done)
	ctx, cancel := context.WithTimeout(c.lingering, searchTimeout)
	defer cancel()
	servers := c.order(ctx, false)
	findings := make(chan finding, len(servers))
	for _, server := range servers {
		go func() { findings <- c.askForSite(ctx, server) }()
	}
	for left := len(servers) - 1; !s.isDone; left-- {
		found := <-findings
		c.searches.Lock()
		s.found, s.isDone = max(s.found, found), left == 0 || c.cluster.moves.Load() != s.moves
		c.searches.Unlock()
	}
}

func (c *Client) askForSite(ctx context.Context, server string) finding {
	id, _ := c.cluster.known()
	response, err := c.health(ctx, server, http.Header{"X-Kvstore-Cluster": {id}})
	if err != nil {
		return foundUnknown
	}
	defer response.Body.Close()
	switch s := siteOf(response.Header); {
	case s.cluster != "" && c.observe(response):
		return foundOnlyOwn
	case s.role == "standby" && (s.primaries[0] == id || s.primaries[0] == s.cluster):
		return foundSwitching
	}
	return foundUnknown
}

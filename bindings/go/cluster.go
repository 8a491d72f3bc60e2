package kvstore

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	learnedServersMax = 16
	revisionAgeMax    = 10 * time.Second
	probeInterval     = 30 * time.Second
	probeTimeout      = time.Second
	unreachable       = time.Hour
)

// cluster is what the client has learned about the servers.
type cluster struct {
	sync.Mutex
	id                           string
	servers                      []string // in the order of attempts
	learned                      []string
	revision, term, searchedTerm int64
	distances                    map[string]time.Duration
	probeAt, heardAt             time.Time
	latency                      atomic.Int64 // of the latest response

	origin                   string // the primary whose history the client has seen
	originEpoch, newestEpoch int
	site                     string       // of the cluster's latest response
	moves                    atomic.Int64 // increases whenever the client finds a new primary
}

func (c *cluster) lastLatency() time.Duration { return time.Duration(c.latency.Load()) }

func without(servers []string, server string) []string {
	return slices.DeleteFunc(servers, func(other string) bool { return other == server })
}

func (c *cluster) add(server string, isLearned bool) {
	c.Lock()
	defer c.Unlock()
	if slices.Contains(c.servers, server) {
		return
	}
	if c.servers = append(c.servers, server); isLearned {
		c.learned = append(c.learned, server)
	}
	if len(c.learned) > learnedServersMax {
		c.servers, c.learned = without(c.servers, c.learned[0]), c.learned[1:]
	}
}

// learn adds a host that the server from has named.
func (c *Client) learn(address, from string) {
	scheme, _, _ := strings.Cut(from, "//")
	if server, err := c.config.serverURL(scheme + "//" + address); err == nil {
		c.cluster.add(server, true)
	}
}

func (c *cluster) demote(server string) {
	c.Lock()
	defer c.Unlock()
	delete(c.distances, server)
	if slices.Contains(c.servers, server) {
		c.servers = append(without(c.servers, server), server)
	}
}

func (c *cluster) promote(server string) {
	c.Lock()
	defer c.Unlock()
	if slices.Contains(c.servers, server) {
		c.servers = slices.Insert(without(c.servers, server), 0, server)
	}
}

func (c *cluster) known() (id string, revision int64) {
	c.Lock()
	defer c.Unlock()
	return c.id, c.revision
}

func (c *cluster) isRevisionOld() bool {
	c.Lock()
	defer c.Unlock()
	return time.Since(c.heardAt) > revisionAgeMax
}

// beginSearch returns true once in each term, for the write that looks for the leader.
func (c *cluster) beginSearch(budget time.Duration) bool {
	c.Lock()
	defer c.Unlock()
	isDue := c.searchedTerm != c.term && len(c.servers) > 1 && c.lastLatency()*time.Duration(len(c.servers)) < budget
	if isDue {
		c.searchedTerm = c.term
	}
	return isDue
}

// observe reports whether the response is of the client's cluster, and whether it has changed that.
func (c *cluster) observe(response *http.Response, follows bool) (isOwn, hasLeft bool) {
	header := response.Header
	c.Lock()
	defer c.Unlock()
	if c.id == "" && response.StatusCode >= 500 && header.Get(siteField) == "" { // it may be a new copy, which has no role yet
		return true, false
	}
	id := cmp.Or(header.Get("X-Kvstore-Cluster"), c.id)
	c.id = cmp.Or(c.id, id)
	before := c.id
	if follows && (id != c.id || c.origin == "" || header.Get(siteField) != c.site) {
		c.follow(siteOf(header), response.StatusCode)
	}
	if id == c.id && header.Get("X-Kvstore-Revision") != "" {
		c.heardAt = time.Now()
		c.revision = max(c.revision, numberIn(header, "X-Kvstore-Revision"))
		c.term = max(c.term, numberIn(header, "X-Kvstore-Term"))
	}
	return id == c.id, c.id != before
}

// follow requires the lock.
func (c *cluster) follow(s site, status int) {
	isOwn := s.cluster == c.id
	// A node that does not host the keyspace knows no role.
	if isOwn && c.origin == "" && (s.role != "" || status != http.StatusMisdirectedRequest && status < 500) {
		c.origin, c.originEpoch = s.primaries[0], s.epoch
	}
	if c.origin == "" || s.cluster == "" || s.epoch < c.newestEpoch {
		return
	}
	age := s.epoch - c.originEpoch
	if s.role == "primary" && (isOwn && age > 0 || !isOwn && age < len(s.primaries) && s.primaries[age] == c.origin) {
		c.id, c.origin, c.originEpoch, c.term, c.searchedTerm = s.cluster, s.cluster, s.epoch, 0, 0
		c.moves.Add(1)
	} else if !isOwn {
		return
	}
	c.newestEpoch, c.site = s.epoch, s.field
}

func numberIn(header http.Header, name string) int64 {
	number, _ := strconv.ParseInt(header.Get(name), 10, 64)
	return number
}

func (c *Client) order(ctx context.Context, byDistance bool) []string {
	if byDistance {
		c.probeIfDue(ctx)
	}
	c.cluster.Lock()
	defer c.cluster.Unlock()
	servers := slices.Clone(c.cluster.servers)
	if byDistance {
		distance := func(server string) time.Duration { return cmp.Or(c.cluster.distances[server], unreachable) }
		slices.SortStableFunc(servers, func(a, b string) int { return cmp.Compare(distance(a), distance(b)) })
	}
	return servers
}

// probeIfDue measures the servers. Only the first read waits for the result.
func (c *Client) probeIfDue(ctx context.Context) {
	c.cluster.Lock()
	isFirst, isDue := c.cluster.probeAt.IsZero(), time.Now().After(c.cluster.probeAt)
	if isDue {
		c.cluster.probeAt = time.Now().Add(probeInterval)
	}
	if isFirst {
		c.cluster.distances = map[string]time.Duration{}
	}
	c.cluster.Unlock()
	if !isDue {
		return
	}
	servers := c.order(ctx, false)
	done := make(chan struct{}, len(servers))
	for _, server := range servers {
		go func() {
			distance := c.probe(server)
			c.cluster.Lock()
			defer c.cluster.Unlock()
			c.cluster.distances[server] = distance
			done <- struct{}{}
		}()
	}
	ctx, cancel := context.WithTimeout(ctx, c.budget(ctx)/4)
	defer cancel()
	for i := 0; isFirst && i < len(servers); i++ {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

func (c *Client) health(ctx context.Context, server string, header http.Header) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, "GET", server+c.root+"/health", nil)
	if err != nil {
		return nil, err
	}
	request.Header = header
	return c.roundTripper.RoundTrip(request)
}

func (c *Client) probe(server string) time.Duration {
	ctx, cancel := context.WithTimeout(c.lifetime, probeTimeout)
	defer cancel()
	started := time.Now()
	response, err := c.health(ctx, server, http.Header{})
	if err != nil {
		return unreachable
	}
	defer response.Body.Close()
	var health struct{ Role, Zone string }
	switch err := json.NewDecoder(response.Body).Decode(&health); {
	case err != nil || response.StatusCode != http.StatusOK || health.Role == "host":
		return unreachable
	case c.config.Zone != "" && health.Zone != c.config.Zone:
		return time.Since(started) + probeTimeout
	}
	return max(time.Since(started), 1)
}

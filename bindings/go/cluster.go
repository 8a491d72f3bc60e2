package kvstore

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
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

// observe returns false for the response of another cluster.
func (c *cluster) observe(header http.Header) bool {
	c.Lock()
	defer c.Unlock()
	id := cmp.Or(header.Get("X-Kvstore-Cluster"), c.id)
	if c.id = cmp.Or(c.id, id); id == c.id && header.Get("X-Kvstore-Revision") != "" {
		c.heardAt = time.Now()
		c.revision = max(c.revision, numberIn(header, "X-Kvstore-Revision"))
		c.term = max(c.term, numberIn(header, "X-Kvstore-Term"))
	}
	return id == c.id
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

func (c *Client) probe(server string) time.Duration {
	ctx, cancel := context.WithTimeout(c.lifetime, probeTimeout)
	defer cancel()
	started := time.Now()
	request, err := http.NewRequestWithContext(ctx, "GET", server+c.root+"/health", nil)
	if err != nil {
		return unreachable
	}
	response, err := c.roundTripper.RoundTrip(request)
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

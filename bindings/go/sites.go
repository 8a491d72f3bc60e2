package kvstore

// Takes a call from a standby to its primary. See "Two sites" in bindings/BEHAVIOR.md.

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	siteField      = "X-Kvstore-Site"
	searchTimeout  = 2 * time.Second
	searchInterval = 5 * time.Second
	forever        = time.Duration(1<<63 - 1)
	noPrimary      = "no primary responds, and a standby may have old data: to accept that, use the consistency stale, or name only the standby"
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
	started     time.Time
	moves       int64
	done        chan struct{}
	found       map[string]finding // by server
	switching   map[string]bool    // by the id of a cluster
	withoutRole map[string]string  // the cluster of each server that does not host the keyspace
	isDemoted   bool               // the client's cluster was the last primary
	isDone      bool
}

// serversWith requires the lock.
func (s *search) serversWith(wanted finding) (servers []string) {
	for server, found := range s.found {
		if found == wanted {
			servers = append(servers, server)
		}
	}
	return servers
}

// result requires the lock.
func (s *search) result() (result finding) {
	for _, found := range s.found {
		result = max(result, found)
	}
	return result
}

type searches struct {
	sync.Mutex // also for the fields of a search that change
	latest     *search
}

// observe returns false for the response of another cluster.
func (c *Client) observe(server string, response *http.Response) bool {
	isOwn, hasLeft := c.cluster.observe(response, c.config.Cluster == "")
	if hasLeft {
		c.openWatches.reopen()
	}
	// Only the hosts of another cluster can tell whether it has become the primary.
	if hosts, ok := strings.CutPrefix(response.Header.Get(siteField), "elsewhere "); ok && !isOwn && c.config.Cluster == "" {
		for address := range strings.FieldsSeq(hosts) {
			c.learn(address, server)
		}
	}
	return isOwn
}

func (c *call) isFromCopy() bool { return c.role == "standby" || c.role == "separate" }

func (c *Client) trySites(ctx context.Context, call *call, result any) error {
	for {
		moves := c.cluster.moves.Load()
		call.role, call.batchRefusal = "", ""
		err := c.tryServers(ctx, call, result)
		if err == nil && (!call.isFromCopy() || call.isWrite && call.batchRefusal == "") || !c.repeats(ctx, call, moves, err) {
			return err
		}
		if open, ok := result.(*stream); ok && err == nil {
			open.close()
		}
		reflect.ValueOf(result).Elem().SetZero()
		call.hasLoggedInAgain, call.seeksLeader = false, false // a session belongs to one cluster
	}
}

// repeats returns true if the client has moved, or if the call has waited for a primary.
func (c *Client) repeats(ctx context.Context, call *call, moves int64, err error) bool {
	refusal, failure := call.batchRefusal, &Error{}
	if errors.As(err, &failure) && failure.Code == "standby" {
		refusal = failure.Message
	}
	isAboutSite := refusal != "" || failure.Code == "wrong_cluster" || failure.status == http.StatusUnauthorized
	if !call.isFromCopy() && !isAboutSite {
		return false
	}
	reason := ""
	switch {
	case c.cluster.moves.Load() != moves || c.config.Cluster != "":
	case !isAboutSite && call.needsPrimary():
		s, _ := c.findPrimary(ctx, call, moves, [...]time.Duration{forever, 0, 0})
		if c.cluster.moves.Load() == moves && !c.mayReadStandby(ctx, s, call) {
			reason = noPrimary
		}
	case call.role != "standby":
	case refusal == "":
		c.findPrimary(ctx, call, moves, [...]time.Duration{forever, searchInterval, 0})
	default:
		_, found := c.findPrimary(ctx, call, moves, [3]time.Duration{})
		if found == foundSwitching || found == foundUnknown && laneOf(ctx) == renewalLane {
			reason = refusal + "; no other site has taken over yet: see 'mirror status'"
		}
	}
	if reason != "" && c.cluster.moves.Load() == moves {
		call.failure = call.unavailable(reason)
		sleep(ctx, min(time.Until(call.deadline), backoff(call.attempts-1)))
	}
	return reason != "" || c.cluster.moves.Load() != moves
}

// mayReadStandby returns true if no server of the client can have newer data than its cluster, a standby.
func (c *Client) mayReadStandby(ctx context.Context, s *search, read *call) bool {
	c.searches.Lock()
	unknown := s.serversWith(foundUnknown)
	c.searches.Unlock()
	var members []string
	if len(unknown) > 0 {
		members = c.memberAddresses(ctx, read)
	}
	c.searches.Lock()
	defer c.searches.Unlock()
	isListed := func(server string) bool {
		_, address, _ := strings.Cut(server, "//")
		return slices.Contains(members, address)
	}
	// Behind a tunnel, its addresses mean other servers to this client.
	isDirect := slices.ContainsFunc(s.serversWith(foundOnlyOwn), isListed)
	for _, server := range unknown {
		if isDirect && isListed(server) {
			s.found[server] = foundOnlyOwn
		}
	}
	return len(s.serversWith(foundUnknown)) == 0 && (s.result() == foundOnlyOwn || s.isDemoted)
}

// memberAddresses returns nothing after a failure.
func (c *Client) memberAddresses(ctx context.Context, parent *call) (addresses []string) {
	var status struct {
		Members []struct {
			Addresses map[string]string `json:"api_addresses"`
		}
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	if c.tryServers(ctx, get("/cluster/status", nil).within(parent), &status) != nil {
		return nil
	}
	for _, member := range status.Members {
		addresses = slices.AppendSeq(addresses, maps.Values(member.Addresses))
	}
	return addresses
}

// findPrimary asks all servers for their cluster. Calls share a search that began after their requests.
// An earlier search is good for the time in validities, by its result.
func (c *Client) findPrimary(ctx context.Context, call *call, moves int64, validities [3]time.Duration) (*search, finding) {
	ctx, cancel := context.WithTimeout(ctx, time.Until(call.deadline)/2)
	defer cancel()
	c.searches.Lock()
	defer c.searches.Unlock()
	for {
		s := c.searches.latest
		if s != nil && s.moves == moves && s.isDone && call.sent.Sub(s.started) <= validities[s.result()] {
			return s, s.result()
		}
		if s == nil || s.moves != moves || s.isDone {
			s = &search{started: time.Now(), moves: moves, done: make(chan struct{}), found: map[string]finding{},
				switching: map[string]bool{}, withoutRole: map[string]string{}}
			c.searches.latest = s
			go c.runSearch(s, c.addServers(ctx, s))
		}
		c.searches.Unlock()
		select {
		case <-s.done:
		case <-ctx.Done():
		}
		if c.searches.Lock(); ctx.Err() != nil || c.cluster.moves.Load() != moves {
			return s, s.result()
		}
	}
}

// addServers returns the servers that were new to the search. It requires the lock.
func (c *Client) addServers(ctx context.Context, s *search) (added []string) {
	for _, server := range c.order(ctx, false) {
		if _, ok := s.found[server]; !ok {
			s.found[server], added = foundUnknown, append(added, server)
		}
	}
	return added
}

// runSearch also asks the hosts that the servers name.
func (c *Client) runSearch(s *search, servers []string) {
	defer close(s.done)
	ctx, cancel := context.WithTimeout(c.lingering, searchTimeout)
	defer cancel()
	finished := make(chan struct{})
	for left := len(servers); left > 0 && ctx.Err() == nil && c.cluster.moves.Load() == s.moves; left += len(servers) - 1 {
		for _, server := range servers {
			go func() {
				c.askForSite(ctx, server, s)
				select {
				case finished <- struct{}{}:
				case <-s.done:
				}
			}()
		}
		<-finished
		c.searches.Lock()
		servers = c.addServers(ctx, s)
		c.searches.Unlock()
	}
	c.searches.Lock()
	defer c.searches.Unlock()
	s.isDone = true
}

func (c *Client) askForSite(ctx context.Context, server string, s *search) {
	id, _ := c.cluster.known()
	response, err := c.health(ctx, server, http.Header{"X-Kvstore-Cluster": {id}})
	if err != nil {
		return
	}
	defer response.Body.Close()
	its := siteOf(response.Header)
	isOwn := its.cluster != "" && c.observe(server, response)
	c.searches.Lock()
	defer c.searches.Unlock()
	switch {
	case isOwn:
		s.found[server] = foundOnlyOwn
		s.isDemoted = s.isDemoted || its.role == "standby" && its.primaries[0] == id
	case its.role == "standby" && (its.primaries[0] == id || its.primaries[0] == its.cluster):
		s.found[server], s.switching[its.cluster] = foundSwitching, true
	case its.role == "" && its.cluster != "":
		s.withoutRole[server] = its.cluster
	}
	for other, cluster := range s.withoutRole {
		if s.switching[cluster] {
			s.found[other] = foundSwitching
		}
	}
}

package kvstore

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Status is the response to GET /cluster/status.
type Status struct {
	Node            struct{ ID, Role string }
	Term            int64
	CommitIndex     int64 `json:"commit_index"`
	LastIndex       int64 `json:"last_index"`
	LastTerm        int64 `json:"last_term"`
	Revision        int64
	FeatureLevel    int32 `json:"feature_level"`
	FeatureLevelMax int32 `json:"feature_level_max"`
	Members         []Member
}

// Member is a member as the leader sees it.
type Member struct {
	Name              string `json:"node_id"`
	ID, Role, Problem string
	Lag               int64
	Healthy           bool
	StaysLearner      bool  `json:"stays_learner"`
	SilentMs          int64 `json:"silent_ms"` // 0 also if the leader has never heard from it
}

// The feature levels that bring keyspaces, POST /cluster/rebuild on every leader, and cluster users.
const (
	KeyspacesLevel = 10
	RebuildLevel   = 16
	IdentityLevel  = 20
)

// Keyspace is the response to GET /keyspaces/NAME.
type Keyspace struct {
	Name, Status, Leader string
	ClusterID            string `json:"cluster_id"`
	Keys, Bytes          int64
	KeysMax              int64 `json:"keys_max"`
	BytesMax             int64 `json:"bytes_max"`
	Replicas             []Replica
}

// Replica is the part of a keyspace on one node.
type Replica struct {
	Node    string `json:"node_id"`
	State   string
	Problem string
}

// Problem returns that of a replica after a colon, or "".
func (k Keyspace) Problem() string {
	for _, replica := range k.Replicas {
		if replica.Problem != "" {
			return ": " + replica.Node + ": " + replica.Problem
		}
	}
	return ""
}

// Node is one server's account of itself.
type Node struct {
	Responds    bool
	Problem     string // why it does not respond, or its failed health checks
	ClusterID   string // empty if it has no data
	Synced      bool   // it has all writes that were committed before the call
	Removed     bool
	Damaged     bool   // its data does not open, and waits for a repair by the other members
	Fenced      bool   // another cluster has replaced its own, so it is not ready
	Status      Status // zero if it has no data
	Certificate *x509.Certificate
}

// IsEmpty reports whether the node is known to have no data.
func (n Node) IsEmpty() bool { return n.Responds && n.ClusterID == "" && !n.Damaged }

const syncPath = "/readyz?sync=true&timeout=2s"

// Examine returns the state of the server, which must have this name.
func (c *Client) Examine(ctx context.Context, name string) Node {
	response, body, err := c.exchange(ctx, Request{Method: http.MethodGet, Path: "/health"})
	if err != nil {
		return Node{Problem: "no response: " + err.Error()}
	}
	var health struct {
		Name   string `json:"node_id"`
		Checks map[string]struct {
			OK      bool
			Message string
		}
	}
	// A node without users does not tell its name.
	if json.Unmarshal(body, &health) != nil || len(health.Checks) == 0 || health.Name != name && health.Name != "" {
		return Node{Problem: fmt.Sprintf("unexpected response: %.200s", body)}
	}
	node := Node{Responds: true, ClusterID: response.Header.Get(clusterHeader), Certificate: response.TLS.PeerCertificates[0]}
	var problems []string
	for _, name := range slices.Sorted(maps.Keys(health.Checks)) {
		if check := health.Checks[name]; !check.OK {
			problems = append(problems, strings.TrimSuffix(name+": "+check.Message, ": "))
		}
	}
	node.Problem = strings.Join(problems, "; ")
	if node.ClusterID == "" {
		_, node.Damaged = health.Checks["damage"]
		return node
	}
	if _, node.Fenced = health.Checks["fenced"]; node.Fenced {
		node.Synced = c.Get(ctx, syncPath+"&exclude=fenced", nil) == nil
	} else if response.StatusCode == http.StatusOK {
		node.Synced = c.Get(ctx, syncPath, nil) == nil
	} else {
		node.Removed = StatusOf(c.Get(ctx, "/livez", nil)) == http.StatusServiceUnavailable
	}
	if err := c.Get(ctx, "/cluster/status?timeout=1s", &node.Status); err != nil {
		node.Synced, node.Problem = false, strings.Join(append(problems, err.Error()), "; ")
	}
	return node
}

// HasCommitted reports whether a leader's whole log at the time of an earlier status is committed.
// Until then, another leader can undo a removal that this status shows.
func (c *Client) HasCommitted(ctx context.Context, earlier Status) bool {
	for range 10 {
		var now Status
		if c.Get(ctx, "/cluster/status", &now) != nil || now.Term != earlier.Term {
			return false
		}
		if now.CommitIndex >= earlier.LastIndex {
			return true
		}
		time.Sleep(100 * time.Millisecond)
	}
	return false
}

package plan

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
)

const exitDamaged = 3

var ordinalsMax = map[objects.Role]int32{objects.Voter: 7, objects.Learner: 10}

// member is one ordinal of a StatefulSet. Each of its parts may be missing.
type member struct {
	name     string
	role     objects.Role
	ordinal  int32
	wanted   bool // by the spec
	expected bool // by the StatefulSet
	pod      *corev1.Pod
	claim    *corev1.PersistentVolumeClaim
	node     kvstore.Node
	listed   *kvstore.Member // by the leader
}

func (p *planner) wanted(role objects.Role) int32 {
	if role == objects.Voter {
		return p.Spec.Members
	}
	return p.Spec.Learners
}

func (p *planner) replicas(role objects.Role) int32 {
	if set := p.Sets[p.SetName(role)]; set != nil {
		return *set.Spec.Replicas
	}
	return 0
}

func (p *planner) leaderStatus() kvstore.Status { return p.Nodes[p.Leader].Status }

func (p *planner) findMembers() {
	listed := p.leaderStatus().Members
	for _, role := range []objects.Role{objects.Voter, objects.Learner} {
		for ordinal := range ordinalsMax[role] {
			name := p.PodName(role, ordinal)
			m := &member{
				name: name, role: role, ordinal: ordinal, wanted: ordinal < p.wanted(role), expected: ordinal < p.replicas(role),
				pod: p.Pods[name], claim: p.Claims[p.id.ClaimName(name)], node: p.Nodes[name],
			}
			if at := slices.IndexFunc(listed, func(one kvstore.Member) bool { return one.Name == name }); at >= 0 {
				m.listed = &listed[at]
			}
			if m.wanted || m.expected || m.pod != nil || m.claim != nil || m.listed != nil {
				p.members = append(p.members, m)
			}
		}
	}
}

// first returns nil if no member matches.
func (p *planner) first(matches func(*member) bool) *member {
	if at := slices.IndexFunc(p.members, matches); at >= 0 {
		return p.members[at]
	}
	return nil
}

func (m *member) runs() bool { return m.pod != nil && m.pod.DeletionTimestamp == nil }

func (m *member) isReady() bool {
	if !m.runs() {
		return false
	}
	ready, _ := objects.ReadySince(m.pod)
	return ready
}

// hasJoined reports whether the member has reached its role.
func (m *member) hasJoined() bool {
	return m.listed != nil && (m.listed.Role == "voter" || m.role == objects.Learner && m.listed.StaysLearner && m.listed.Role != "pending")
}

// isCurrent reports whether the member has all writes, on a volume that stays.
func (m *member) isCurrent() bool {
	return m.runs() && m.hasJoined() && m.node.Synced && m.node.Status.Node.ID == m.listed.ID &&
		m.claim != nil && m.claim.DeletionTimestamp == nil
}

func (m *member) mark(annotation string) string {
	if m.claim == nil {
		return ""
	}
	return m.claim.Annotations[annotation]
}

// holdsDeletedClaim reports whether only the pod keeps the data of a claim that someone else has deleted.
func (m *member) holdsDeletedClaim() bool {
	return m.runs() && m.claim != nil && m.claim.DeletionTimestamp != nil && m.mark(discardAnnotation) == ""
}

// uses reports whether the pod has a volume of this set.
func (m *member) uses(id objects.Identity) bool {
	return slices.ContainsFunc(m.pod.Spec.Volumes, func(volume corev1.Volume) bool { return volume.Name == id.VolumeName() })
}

func (m *member) isDamaged() bool {
	if m.pod != nil {
		if exit := objects.LastExit(m.pod); exit != nil && exit.ExitCode == exitDamaged {
			return true
		}
	}
	return m.node.Damaged || m.mark(damagedAnnotation) != "" && !m.node.Responds
}

// problem is empty only for a current member.
func (m *member) problem() string {
	switch {
	case m.isCurrent():
		return m.node.Problem
	case m.pod == nil:
		return "it has no pod"
	case m.claim != nil && m.claim.DeletionTimestamp != nil && m.runs():
		return "its claim is being deleted"
	case m.claim != nil && m.claim.Status.Phase == corev1.ClaimPending && strings.Contains(objects.PodProblem(m.pod), "unbound"):
		return fmt.Sprintf("its claim %s gets no volume of the storage class %q; if its class or size is wrong, correct spec.storage",
			m.claim.Name, ptr.Deref(m.claim.Spec.StorageClassName, ""))
	case m.node.IsEmpty() && m.runs():
		return "its volume is empty, and it has not joined yet"
	case m.node.Responds && m.runs():
		return cmp.Or(m.node.Problem, ptr.Deref(m.listed, kvstore.Member{}).Problem, "it has not shown yet that it has all writes")
	default:
		return cmp.Or(objects.PodProblem(m.pod), m.node.Problem, "its pod is starting")
	}
}

// weakness says why the cluster cannot spare a healthy member. It ignores the members that match.
func (p *planner) weakness(ignores func(*member) bool) string {
	if p.Leader == "" {
		return "the cluster has no leader"
	}
	for _, m := range p.members {
		if m.role == objects.Voter && (m.listed != nil || m.wanted && m.expected) && !m.isCurrent() && !ignores(m) {
			return m.name + ": " + m.problem()
		}
	}
	for _, listed := range p.leaderStatus().Members {
		if listed.Role == "voter" && !listed.Healthy && p.first(func(m *member) bool { return m.name == listed.Name && ignores(m) }) == nil {
			return listed.Name + " does not respond to the leader"
		}
	}
	return ""
}

// sharedHost names two voters on one host, or returns "".
func (p *planner) sharedHost() string {
	voters := map[string]string{}
	for _, m := range p.members {
		if m.role != objects.Voter || !m.runs() || m.pod.Spec.NodeName == "" {
			continue
		}
		if other := voters[m.pod.Spec.NodeName]; other != "" {
			return other + " and " + m.name + " share the host " + m.pod.Spec.NodeName
		}
		voters[m.pod.Spec.NodeName] = m.name
	}
	return ""
}

func (m *member) is(other *member) bool { return m == other }

// hosted returns the keyspaces that have a replica on the member.
func (p *planner) hosted(m *member) []kvstore.Keyspace {
	return slices.DeleteFunc(slices.Clone(p.Keyspaces), func(keyspace kvstore.Keyspace) bool {
		return !slices.ContainsFunc(keyspace.Replicas, func(replica kvstore.Replica) bool { return replica.Node == m.name })
	})
}

// dependent names a Raft group that has no working majority without the member, or returns "".
func (p *planner) dependent(m *member) string {
	counts := func(name string) bool {
		return name != m.name && p.first(func(other *member) bool { return other.name == name && other.isCurrent() }) != nil
	}
	groups := append([]kvstore.Keyspace{{Name: "default"}}, p.hosted(m)...)
	for _, listed := range p.leaderStatus().Members {
		if listed.Role == "voter" {
			groups[0].Replicas = append(groups[0].Replicas, kvstore.Replica{Node: listed.Name, State: "voter"})
		}
	}
	for _, group := range groups {
		working := 0
		for _, replica := range group.Replicas {
			if replica.State == "voter" && counts(replica.Node) {
				working++
			}
		}
		if working <= len(group.Replicas)/2 || group.Status == "unavailable" {
			return group.Name
		}
	}
	return ""
}

// moveLeadership returns false if no other current voter matches.
func (p *planner) moveLeadership(why string, matches func(*member) bool) bool {
	to := p.first(func(m *member) bool {
		return m.name != p.Leader && m.role == objects.Voter && m.isCurrent() && matches(m)
	})
	if to != nil {
		p.call(http.MethodPost, "/cluster/leader", map[string]any{"node_id": to.name},
			"MovingLeader", "moving the leadership to %s, because %s %s", to.name, p.Leader, why)
	}
	return to != nil
}

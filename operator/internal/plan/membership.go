package plan

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
)

// join adds empty nodes, one at a time, and then gives them their keyspaces.
func (p *planner) join() {
	joining := p.first(func(m *member) bool { return m.wanted && m.listed != nil && !m.hasJoined() && m.node.Responds })
	for _, m := range p.members {
		switch {
		case !m.wanted || !m.expected || m.mark(discardAnnotation) != "":
		case (m.listed == nil || m.listed.Role == "pending") && (m.node.Removed || m.isDamaged() || p.isGivenUp(m)):
			p.need("LeftoverVolume", "%s cannot join, because it has the data of a removed member: delete the claim %s, and then the pod",
				m.name, p.id.ClaimName(m.name))
		case m.listed == nil && m.node.IsEmpty() && m.runs() && joining == nil:
			body := map[string]any{"node_id": m.name, "address": p.RaftAddress(m.name), "learner": m.role == objects.Learner}
			p.call(http.MethodPost, "/cluster/nodes?timeout=2s", body, "AddingMember", "adding %s as a %s", m.name, m.role)
		case !m.hasJoined():
			p.wait("AddingMember", "waiting for %s to join: %s", m.name, m.problem())
		case m.isCurrent():
			p.rebuildReplicas(m)
		}
	}
}

func (p *planner) rebuildReplicas(m *member) {
	isLost := func(replica kvstore.Replica) bool { return replica.Node == m.name && replica.State == "lost" }
	for _, keyspace := range p.Keyspaces {
		if keyspace.Status != "unavailable" && slices.ContainsFunc(keyspace.Replicas, isLost) {
			p.call(http.MethodPost, "/cluster/move", map[string]any{"name": keyspace.Name, "from": m.name, "to": m.name},
				"Replacing", "copying the keyspace %s to %s, which has lost its replica", keyspace.Name, m.name)
		}
	}
}

// isSilentFor counts only the time in which the cluster was available.
func (p *planner) isSilentFor(m *member, limit time.Duration) bool {
	if m.pod == nil || m.listed.Healthy || !p.Status.Is(api.Available) {
		return false
	}
	ready, since := objects.ReadySince(m.pod)
	return !ready && p.Now.Sub(since) >= limit && p.Now.Sub(p.Status.Get(api.Available).LastTransitionTime.Time) >= limit &&
		(m.listed.SilentMs == 0 || m.listed.SilentMs >= limit.Milliseconds())
}

// consent says why the volume of a listed member may be replaced, or returns "".
func (p *planner) consent(m *member) string {
	if slices.Contains(p.Spec.ReplaceMembers, m.listed.ID) {
		return "spec.replaceMembers lists it"
	}
	// A program that exits has a fault that a person should see, and a damaged volume may have the only copy of some writes.
	limit := p.Spec.AutoReplaceAfter.Value()
	if limit == 0 || !p.isSilentFor(m, limit) || m.node.Responds || m.isDamaged() || objects.HasFailed(m.pod) {
		return ""
	}
	// A new volume does not cure a version that runs nowhere.
	if !p.isProven(m.pod.ObjectMeta) {
		return ""
	}
	return fmt.Sprint("it has been silent for ", p.Spec.AutoReplaceAfter)
}

// replace removes members whose volumes are to be replaced. discardClaims and join do the rest.
func (p *planner) replace() {
	for _, m := range p.members {
		if !m.wanted || m.listed == nil {
			continue
		}
		why := p.consent(m)
		// The server replaces an empty member itself, unless it had keyspaces.
		hasLostKeyspaces := m.node.IsEmpty() && len(p.hosted(m)) > 0 && m.hasJoined() && p.isSilentFor(m, objects.ReplaceAfter)
		if why == "" && !hasLostKeyspaces {
			continue
		}
		busy := p.first(func(other *member) bool {
			return other != m && other.role == m.role && other.wanted && other.expected && !other.hasJoined()
		})
		switch {
		case p.dependent(m) != "":
			p.wait("Replacing", "%s cannot be replaced, because the keyspace %s has no majority without it", m.name, p.dependent(m))
		case busy != nil && m.hasJoined():
			p.wait("Replacing", "%s is replaced after %s has joined", m.name, busy.name)
		case m.listed.Healthy && p.weakness(m.is) != "":
			p.wait("Replacing", "%s is replaced when the others are current; %s", m.name, p.weakness(m.is))
		case why == "" && p.leaderStatus().FeatureLevel >= kvstore.RebuildLevel:
			p.call(http.MethodPost, "/cluster/rebuild", map[string]any{"node_id": m.name},
				"Replacing", "rebuilding the member %s (%s), because its volume is empty", m.name, m.listed.ID)
		case why == "":
			p.remove(m, "Replacing", "its volume is empty")
		case !p.admitsReplacement(m):
		case p.markDiscard(m, "Replacing", why):
			p.remove(m, "Replacing", why)
		}
	}
}

// markDiscard returns true once the claim has the consent, which must outlast the member's place in the list.
func (p *planner) markDiscard(m *member, reason, why string) bool {
	return m.claim == nil || m.mark(discardAnnotation) == m.listed.ID ||
		p.annotate(m.claim, discardAnnotation, m.listed.ID, reason, "it goes with its member, because "+why)
}

func (p *planner) remove(m *member, reason, why string) {
	if m.name == p.Leader {
		p.moveLeadership("will be removed", func(to *member) bool { return to.wanted })
		return
	}
	path := "/cluster/nodes/" + m.name
	if len(p.hosted(m)) > 0 {
		path += "?force=true" // only for replace, which has checked all majorities
	}
	p.call(http.MethodDelete, path, nil, reason, "removing the member %s (%s), because %s", m.name, m.listed.ID, why)
}

func (p *planner) scale(role objects.Role) {
	count := p.replicas(role)
	switch {
	case p.Sets[p.SetName(role)] == nil:
	case count > p.wanted(role):
		p.scaleDown(role, count)
	case count < p.wanted(role):
		name := p.PodName(role, count)
		// join and discardClaims report what this waits for.
		if p.first(func(m *member) bool {
			return m.role == role && (m.expected && !m.hasJoined() || m.ordinal == count && m.mark(discardAnnotation) != "")
		}) == nil && p.admits(p.partsOf(role, p.id, name), nil, "%s is not started", name) {
			p.setReplicas(role, count+1, "ScalingUp", "starting %s, because the spec asks for %d", name, p.wanted(role))
		}
	}
}

// scaleDown removes the member first, then its pod, and only then its volume.
func (p *planner) scaleDown(role objects.Role, count int32) {
	const why = "the spec asks for fewer members"
	last := p.PodName(role, count-1)
	if !slices.ContainsFunc(p.leaderStatus().Members, func(listed kvstore.Member) bool { return listed.Name == last }) {
		p.setReplicas(role, count-1, "ScalingDown", "stopping %s, because it is not a member", last)
		return
	}
	isSurplus := func(m *member) bool { return m.role == role && !m.wanted && m.listed != nil }
	m := cmp.Or(p.first(func(m *member) bool { return isSurplus(m) && !m.isCurrent() }), p.first(func(m *member) bool { return m.name == last }))
	switch weakness := p.weakness(isSurplus); {
	case m == nil:
		p.need("ForeignCluster", "the operator did not add the member %s: remove it", last)
	case weakness != "":
		p.wait("ScalingDown", "%s is removed when the remaining voters are current; %s", m.name, weakness)
	case !p.markDiscard(m, "ScalingDown", why):
	case len(p.hosted(m)) == 0:
		p.remove(m, "ScalingDown", why)
	case slices.Contains(p.Drained, m.name):
		p.wait("ScalingDown", "waiting for the keyspace %s to leave %s", p.hosted(m)[0].Name, m.name)
	default:
		p.call(http.MethodPost, "/cluster/drain", map[string]any{"node_id": m.name},
			"ScalingDown", "moving the keyspaces away from %s, because %s", m.name, why)
	}
}

package plan

import (
	"cmp"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvstore/operator/internal/objects"
)

// isOutdated reports whether a restart would give the pod another version or address, or was requested.
func (p *planner) isOutdated(m *member) bool {
	set := p.Sets[p.SetName(m.role)]
	if set == nil || m.pod == nil {
		return false
	}
	template := set.Spec.Template
	restart := template.Annotations[objects.RestartAnnotation]
	return objects.FileOf(m.pod.ObjectMeta) != objects.FileOf(template.ObjectMeta) || p.DomainOf(m.pod.Spec) != p.DomainOf(template.Spec) ||
		restart != "" && restart != m.pod.Annotations[objects.RestartAnnotation]
}

// isProven reports whether a current member runs the version of this pod or template.
func (p *planner) isProven(pod metav1.ObjectMeta) bool {
	return p.first(func(m *member) bool { return m.isCurrent() && objects.FileOf(m.pod.ObjectMeta) == objects.FileOf(pod) }) != nil
}

// rollOut restarts outdated pods: first the broken ones, then learners and followers, and the leader last.
func (p *planner) rollOut() {
	var outdated []*member
	for _, m := range slices.Backward(p.members) {
		if !m.expected || !m.runs() || !p.isOutdated(m) {
			continue
		}
		if set := p.Sets[p.SetName(m.role)]; set.Status.ObservedGeneration < set.Generation {
			p.wait("Updating", "waiting for Kubernetes to notice the change of the StatefulSet %s", set.Name)
			return
		}
		outdated = append(outdated, m)
	}
	if len(outdated) == 0 || p.first((*member).holdsDeletedClaim) != nil {
		return
	}
	// A pod without a host goes first, or it would take the host that another one leaves, and to which that one's volume is tied.
	if at := slices.IndexFunc(outdated, func(m *member) bool { return m.pod.Status.Phase == corev1.PodPending && m.pod.Spec.NodeName == "" }); at > 0 {
		outdated[0], outdated[at] = outdated[at], outdated[0]
	}
	// The new version may be what keeps this member down.
	suspect := p.first(func(m *member) bool { return m.expected && m.wanted && !p.isOutdated(m) && !m.isCurrent() })
	for _, m := range outdated {
		isBroken := !m.isReady() && !m.node.Synced && (m.listed == nil || !m.listed.Healthy)
		isHarmless := suspect == nil || p.id.IsCreating() || p.isProven(p.Sets[p.SetName(m.role)].Spec.Template.ObjectMeta)
		if isBroken && (isHarmless || p.Leader == "" && (suspect.node.Responds || objects.IsStuck(m.pod))) {
			p.do(Delete, m.pod, "Updating", "restarting %s first, because it does not work anyway: %s", m.name, m.problem())
			return
		}
	}
	if blocker := cmp.Or(suspect, p.first(func(m *member) bool { return m.expected && !m.runs() })); blocker != nil {
		p.wait("Updating", "waiting for %s before the next restart: %s", blocker.name, blocker.problem())
	} else if outdated[0].name == p.Leader && len(outdated) > 1 {
		p.restart(outdated[1])
	} else {
		p.restart(outdated[0])
	}
}

func (p *planner) restart(m *member) {
	obstacle := p.weakness(m.is)
	if other := p.first(func(other *member) bool { return other != m && other.isCurrent() && !other.isReady() }); other != nil {
		obstacle = "the pod " + other.name + " is not ready yet"
	}
	for _, keyspace := range p.hosted(m) {
		if keyspace.Status != "ok" {
			obstacle = cmp.Or(obstacle, "the keyspace "+keyspace.Name+" is "+keyspace.Status)
		}
	}
	switch {
	case obstacle != "":
		p.wait("Updating", "%s restarts when the others are current; %s", m.name, obstacle)
	case !p.admitsRestart(m):
	case m.name == p.Leader && p.moveLeadership("must restart", func(to *member) bool { return !p.isOutdated(to) }):
	default:
		p.do(Evict, m.pod, "Updating", "restarting %s, because its pod is outdated", m.name)
	}
}

// raiseLevel ends the time in which the previous image can come back.
func (p *planner) raiseLevel() {
	status, leader := &p.plan.Status, p.leaderStatus()
	differs := func(m *member) bool {
		return m.pod != nil && m.pod.Annotations[objects.VersionAnnotation] != p.Version(p.id)
	}
	if p.first(differs) != nil {
		status.LevelHeldSince = nil
		return
	}
	// The leader may not know what a missing member supports.
	if p.first(func(m *member) bool { return m.expected && !m.isCurrent() }) != nil {
		return
	}
	if leader.FeatureLevelMax <= leader.FeatureLevel {
		status.LevelHeldSince = nil
		return
	}
	status.LevelHeldSince = cmp.Or(status.LevelHeldSince, &metav1.Time{Time: p.Now})
	if p.Now.Sub(status.LevelHeldSince.Time) >= p.Spec.Upgrade.HoldLevelFor.Value() {
		p.call(http.MethodPost, "/admin/raise-level", nil, "RaisingLevel",
			"raising the feature level to %d, because all members have supported it for %s", leader.FeatureLevelMax, p.Spec.Upgrade.HoldLevelFor)
	}
}

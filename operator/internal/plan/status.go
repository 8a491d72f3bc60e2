package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
)

// QuorumLost is a reason of the conditions Available and ActionNeeded.
const QuorumLost = "QuorumLost"

// Paused is the reason of Progressing under spec.paused.
const Paused = "Paused"

// A shorter time without a leader may be an election or a restart.
const outagePatience = 30 * time.Second

// hasLostQuorum also needs the word of the kubelets, because the operator may be the one that is cut off.
func (p *planner) hasLostQuorum() bool {
	was := p.Status.Get(api.Available)
	serving := p.first(func(m *member) bool { return m.node.Synced || m.isReady() })
	return p.id.ClusterID != "" && serving == nil && was.Status == metav1.ConditionFalse && was.Reason != Stopped && !p.Spec.Stopped &&
		p.Now.Sub(was.LastTransitionTime.Time) >= outagePatience
}

// describe fills the status with what was observed.
func (p *planner) describe() {
	status := &p.plan.Status
	status.ObservedGeneration, status.Leader = p.Generation, p.Leader
	status.ClusterID = cmp.Or(p.id.ClusterID, status.ClusterID)
	status.VolumeSize, status.Selector = p.volumeSize(), metav1.FormatLabelSelector(p.SelectorOf(objects.Voter))
	if p.Status.Get(api.Available).Reason == Stopped && !p.Spec.Stopped {
		meta.RemoveStatusCondition(&status.Conditions, api.Available) // an outage is measured from the start
		meta.RemoveStatusCondition(&status.Conditions, api.Redundant)
	}
	p.describeAvailability(p.describeMembers())
	p.describeRedundancy()
	p.describeNeeds()
}

func (p *planner) describeAvailability(problems string) {
	status := &p.plan.Status
	isRefused := !p.Spec.Stopped && p.explainMissingPods()
	switch {
	case p.Spec.Stopped && p.Leader == "":
		status.Set(api.Available, false, Stopped, "spec.stopped is set")
	case p.id.ClusterID == "":
		status.Set(api.Available, false, "Creating", "the cluster does not exist yet")
	case p.Leader != "" && !maps.Equal(ptr.Deref(p.Services[p.Name], corev1.Service{}).Spec.Selector, p.Selector("server")):
		status.Set(api.Available, false, "Creating", "the Service "+p.Name+" does not select the members yet")
	case p.Nodes[p.Leader].ClusterID == p.id.ClusterID:
		status.FeatureLevel, status.Keyspaces = p.leaderStatus().FeatureLevel, nil
		for _, keyspace := range p.Keyspaces {
			status.Keyspaces = append(status.Keyspaces, keyspace.Name)
		}
		status.Set(api.Available, true, "Serving", "a linearizable read succeeds")
	case p.hasLostQuorum() && isRefused:
		status.Set(api.Available, false, QuorumLost, problems)
	case p.hasLostQuorum():
		status.Set(api.Available, false, QuorumLost, problems)
		if p.first(func(m *member) bool { return (m.expected || m.wanted || m.claim != nil) && !m.node.IsEmpty() }) == nil {
			problems = "All volumes are empty. To start empty or from spec.restoreFrom, delete this resource, its claims and the ConfigMap " + p.IdentityName()
		}
		p.need(QuorumLost, "all volumes are kept; if a majority will not return, create a KvstoreRestore. %s", problems)
	default:
		status.Set(api.Available, false, "NoLeader", "the operator reaches no leader. "+problems)
	}
}

func (p *planner) describeRedundancy() {
	status := &p.plan.Status
	weakness := p.weakness(func(*member) bool { return false })
	for _, keyspace := range p.Keyspaces {
		if keyspace.Status != "ok" {
			weakness = cmp.Or(weakness, "the keyspace "+keyspace.Name+" is "+keyspace.Status)
		}
	}
	switch shared := p.sharedHost(); {
	case status.Get(api.Available).Reason == Stopped:
		status.Set(api.Redundant, false, Stopped, "spec.stopped is set")
	case weakness != "":
		status.Set(api.Redundant, false, "Degraded", weakness)
	case shared != "" && p.SpreadsVoters():
		status.Set(api.Redundant, false, "SharedHost", shared+": delete the pod of one, or replace its volume if that is tied to the host")
	default:
		status.Set(api.Redundant, true, "Current", "all voters have all writes")
	}
}

func (p *planner) describeNeeds() {
	status := &p.plan.Status
	if p.ignoresRestoreFrom() {
		p.need("RestoreIgnored", "spec.restoreFrom has no effect, because cluster %s already had its volumes: "+
			"to replace their data, create a KvstoreRestore; to keep it, remove the field", p.id.ClusterID)
	}
	for _, m := range p.members {
		if m.holdsDeletedClaim() {
			p.needVolume(m.claim)
		}
		if m.listed != nil && m.wanted && m.isDamaged() && p.consent(m) == "" {
			p.need("MemberDamaged", "to delete the damaged volume of %s, add %q to spec.replaceMembers. %s", m.name, m.listed.ID, m.problem())
		}
	}
	if pair, cas := p.credentials(objects.Members); pair.IsValid(cas, p.Now) {
		expiry := pair.Expiry(cas, p.Now)
		status.Set(api.CertificatesValid, true, "Valid", "the certificates are valid until "+expiry.Format(time.RFC3339))
		if expiry.Before(pair.Leaf().NotAfter) && expiry.Sub(p.Now) < caWarning {
			p.need("CertificatesInvalid", "the issuer's CA expires at %s, and the cluster then stops: renew it", expiry.Format(time.RFC3339))
		}
	} else {
		status.Set(api.CertificatesValid, false, "Invalid", "the members have no valid certificate")
	}
}

func (p *planner) describeMembers() string {
	status := &p.plan.Status
	status.Members, status.Survivors, status.Replicas = nil, nil, 0
	var problems []string
	current := 0
	for _, m := range p.members {
		if !m.expected && m.listed == nil {
			continue
		}
		own := m.node.Status
		one := api.MemberStatus{Name: m.name, ID: own.Node.ID, Problem: api.Printable(m.problem())}
		if m.listed != nil {
			one.ID, one.Role, one.Lag = m.listed.ID, m.listed.Role, m.listed.Lag
		}
		if m.pod != nil {
			one.Image = m.pod.Spec.Containers[0].Image
			if m.role == objects.Voter {
				status.Replicas++
			}
		}
		status.Members = append(status.Members, one)
		if m.isCurrent() {
			current++
		} else {
			problems = append(problems, m.name+": "+m.problem())
		}
		if m.node.ClusterID == p.id.ClusterID && own.Revision > 0 {
			status.Revision = max(status.Revision, own.Revision)
			// A claim that is being deleted would vanish when its pod stops.
			if p.Leader == "" && m.claim != nil && m.claim.DeletionTimestamp == nil {
				status.Survivors = append(status.Survivors, api.Survivor{Name: m.name, Revision: own.Revision, LastTerm: own.LastTerm, LastIndex: own.LastIndex})
			}
		}
	}
	slices.SortStableFunc(status.Survivors, func(a, b api.Survivor) int {
		return cmp.Or(cmp.Compare(b.LastTerm, a.LastTerm), cmp.Compare(b.LastIndex, a.LastIndex))
	})
	status.Current = fmt.Sprintf("%d/%d", current, p.Spec.Members+p.Spec.Learners)
	return strings.Join(problems, ". ")
}

// Conclude completes the status. The caller first puts what it did, or failed to do, before the waits and needs.
func (p *Plan) Conclude() api.ClusterStatus {
	status := p.Status
	status.State = "Healthy"
	if !status.Is(api.Available) {
		status.State = status.Get(api.Available).Reason
	} else if !status.Is(api.Redundant) {
		status.State = status.Get(api.Redundant).Reason
	}
	set := func(condition string, notes []Note, otherwise Note) {
		first := append(notes, otherwise)[0]
		status.Set(condition, len(notes) > 0, first.Reason, first.Message)
		if len(notes) > 0 {
			status.State = first.Reason
		}
	}
	idle := Note{"Idle", "the operator has nothing to do"}
	if len(p.Needs) > 0 {
		idle = Note{"Blocked", "see the condition ActionNeeded"}
	} else if status.LevelHeldSince != nil {
		idle = note("HoldingLevel", "keeping feature level %d for spec.upgrade.holdLevelFor, so that the previous image can come back", status.FeatureLevel)
	}
	set(api.Progressing, p.Waits, idle)
	set(api.ActionNeeded, p.Needs, Note{"None", ""})
	available := status.Get(api.Available)
	summary := append(slices.Concat(p.Needs, p.Waits), Note{status.State, available.Message})[0]
	isSettled := len(p.Needs) == 0 && (len(p.Waits) == 0 || summary.Reason == Paused)
	status.Set(api.Ready, isSettled && (status.Is(api.Available) || available.Reason == Stopped), summary.Reason, summary.Message)
	return status
}

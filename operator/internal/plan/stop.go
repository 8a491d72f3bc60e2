package plan

import (
	"kvstore/operator/internal/objects"
)

// Stopped is the reason of Available and Ready under spec.stopped.
const Stopped = "Stopped"

// stop ends the agents first, so that a backup gets the last writes. ensureSets and the agents' controllers start all again.
func (p *planner) stop() bool {
	if m := p.first((*member).holdsDeletedClaim); m != nil {
		return false // describe has reported it
	}
	for _, agent := range sorted(p.Agents) {
		if agent.Labels[objects.ManagerLabel] == objects.Manager && *agent.Spec.Replicas > 0 {
			agent = agent.DeepCopy()
			agent.Spec.Replicas = new(int32(0))
			return p.do(Save, agent, "Stopping", "stopping the agent %s, because spec.stopped is set", agent.Name)
		}
	}
	for _, pod := range sorted(p.Pods) {
		agent := p.Agents[pod.Labels[objects.AgentLabel]]
		isOverdue := pod.DeletionTimestamp != nil && p.Now.After(pod.DeletionTimestamp.Time)
		if ready, _ := objects.ReadySince(pod); ready && agent != nil && *agent.Spec.Replicas == 0 && p.Leader != "" && !isOverdue {
			return p.wait("Stopping", "waiting until the agent %s has stored the last changes", pod.Name)
		}
	}
	for _, role := range []objects.Role{objects.Learner, objects.Voter} {
		if p.replicas(role) > 0 {
			return p.setReplicas(role, 0, "Stopping", "stopping the pods of %s, because spec.stopped is set; their volumes stay", p.SetName(role))
		}
	}
	if m := p.first(func(m *member) bool { return m.pod != nil }); m != nil {
		return p.wait("Stopping", "waiting until the pod %s is gone", m.name)
	}
	return false
}

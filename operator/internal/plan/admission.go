package plan

import (
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
)

// Refused is the reason of ActionNeeded if Kubernetes does not accept an object.
const Refused = "Refused"

// Kubernetes replaces a pod, and updates the usage of quotas, within this time.
const creationPatience = 10 * time.Second

// DryRun asks the API server what a write would do. It changes nothing.
type DryRun interface {
	// Refusal returns an error unless all these pods and claims could be created once the released ones are gone.
	Refusal(added, released []client.Object) error
	// Differs reports whether an update would change existing.
	Differs(existing, desired client.Object) bool
}

// admits returns true if the added objects are allowed. Otherwise, it reports the step that cannot be taken.
func (p *planner) admits(added, released []client.Object, format string, args ...any) bool {
	for _, object := range added {
		if p.ForeignClaims[object.GetName()] != nil {
			return p.needOwnClaim(object.GetName())
		}
	}
	err := p.DryRun.Refusal(added, released)
	return err == nil || p.need(Refused, "%s, because Kubernetes refuses %v", fmt.Sprintf(format, args...), err)
}

// nextPod comes from the StatefulSet if that stays, because its template may differ from the spec.
func (p *planner) nextPod(role objects.Role, id objects.Identity, name string) client.Object {
	if set := p.Sets[p.SetName(role)]; set != nil && volumesOf(set) == id.Volumes {
		return p.MemberPod(set.Spec.Template, id, name)
	}
	return p.MemberPod(p.MemberTemplate(role, id), id, name)
}

// partsOf returns the pod of a member, and its claim unless that exists.
func (p *planner) partsOf(role objects.Role, id objects.Identity, name string) []client.Object {
	parts := []client.Object{p.nextPod(role, id, name)}
	if claim := id.ClaimName(name); p.Claims[claim] == nil {
		parts = append(parts, p.Claim(role, claim))
	}
	return parts
}

func (p *planner) memberPods() (pods []client.Object) {
	for _, m := range p.members {
		if m.pod != nil {
			pods = append(pods, m.pod)
		}
	}
	return pods
}

// admitsFounders checks the whole of a new cluster, which takes the place of all current pods.
func (p *planner) admitsFounders(id objects.Identity, step string) bool {
	var parts []client.Object
	for ordinal := range id.Founders {
		parts = append(parts, p.partsOf(objects.Voter, id, p.PodName(objects.Voter, ordinal))...)
	}
	return p.admits(parts, p.memberPods(), "%s", step)
}

// admitsTemplate checks one pod of a StatefulSet that is about to be saved.
func (p *planner) admitsTemplate(role objects.Role, set *appsv1.StatefulSet) bool {
	var released []client.Object
	if m := p.first(func(m *member) bool { return m.role == role && m.pod != nil }); m != nil {
		released = append(released, m.pod)
	}
	pod := []client.Object{p.MemberPod(set.Spec.Template, p.id, p.PodName(role, 0))}
	return *set.Spec.Replicas == 0 || p.admits(pod, released, "the members keep their pods")
}

// admitsRestart checks the pod that would follow the member's current one.
func (p *planner) admitsRestart(m *member) bool {
	return p.admits([]client.Object{p.nextPod(m.role, p.id, m.name)}, []client.Object{m.pod}, "%s keeps its pod", m.name)
}

// admitsReplacement checks the pod and the claim that would follow the member's current ones.
func (p *planner) admitsReplacement(m *member) bool {
	var released []client.Object
	if m.pod != nil {
		released = append(released, m.pod)
	}
	if m.claim != nil {
		released = append(released, m.claim)
	}
	added := []client.Object{p.nextPod(m.role, p.id, m.name), p.Claim(m.role, p.id.ClaimName(m.name))}
	return p.admits(added, released, "%s keeps its volume", m.name)
}

// explainMissingPods returns true if Kubernetes keeps a member from starting. A StatefulSet reports that only in its events.
func (p *planner) explainMissingPods() bool {
	was := p.Status.Get(api.Redundant)
	m := p.first(func(m *member) bool { return m.expected && m.pod == nil })
	if m == nil || was.Status != metav1.ConditionFalse || p.Now.Sub(was.LastTransitionTime.Time) < creationPatience {
		return false
	}
	return !p.admits(p.partsOf(m.role, p.id, m.name), nil, "%s cannot start", m.name)
}

// admitsJob checks a Job that does not exist yet, or that gets no pod.
func (p *planner) admitsJob(job *batchv1.Job, step string) bool {
	existing := p.Jobs[job.Name]
	return existing != nil && !objects.LacksPod(existing, p.Now) || p.admits([]client.Object{objects.JobPod(job)}, nil, "%s", step)
}

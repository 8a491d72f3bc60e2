package plan

import (
	"net/http"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
)

// Annotations of claims.
const (
	// The id of the cluster whose data the volume has.
	clusterAnnotation = api.Group + "/cluster-id"
	// The id of a member. The claim is deleted once that member is removed.
	discardAnnotation = api.Group + "/discard-member"
	// A new pod would forget the exit code.
	damagedAnnotation = api.Group + "/damaged"
	// The claim belongs to another set than the cluster's. Only a person deletes it.
	retiredAnnotation = api.Group + "/retired"
)

// annotate removes the annotation if the value is empty.
func (p *planner) annotate(claim *corev1.PersistentVolumeClaim, key, value, reason, why string) bool {
	claim = claim.DeepCopy()
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, key, value)
	if value == "" {
		delete(claim.Annotations, key)
	}
	return p.do(Save, claim, reason, "noting on the claim %s that %s", claim.Name, why)
}

func (p *planner) needVolume(claim *corev1.PersistentVolumeClaim) bool {
	return p.need("VolumeDeleted", "the claim %s has been deleted, and ends with its pod: set the reclaim policy of its volume to Retain, "+
		"and check the backup; then delete one such pod at a time", claim.Name)
}

func (p *planner) labelClaims() {
	for _, m := range p.members {
		switch {
		case m.claim == nil || m.claim.DeletionTimestamp != nil:
		case m.mark(clusterAnnotation) != p.id.ClusterID && (m.isCurrent() || slices.Contains(p.id.GivenUp, m.mark(clusterAnnotation))):
			p.annotate(m.claim, clusterAnnotation, p.id.ClusterID, "Configuring", "it belongs to cluster "+p.id.ClusterID)
		case m.isDamaged() && m.mark(damagedAnnotation) == "":
			p.annotate(m.claim, damagedAnnotation, "true", "Configuring", "its data is damaged")
		case m.isCurrent() && m.mark(damagedAnnotation) != "":
			p.annotate(m.claim, damagedAnnotation, "", "Configuring", "its data is no longer damaged")
		}
	}
	p.retireClaims()
}

// retireClaims keeps a later resource from continuing with a cluster that a restore has replaced.
func (p *planner) retireClaims() bool {
	for _, claim := range sorted(p.Claims) {
		if volumes, _ := objects.SplitClaimName(claim.Name); volumes != p.id.Volumes && claim.Annotations[retiredAnnotation] == "" {
			return p.annotate(claim, retiredAnnotation, "true", "Configuring", "the cluster no longer uses it")
		}
	}
	return true
}

// discardClaims is the only step that deletes a volume of a running cluster.
func (p *planner) discardClaims() {
	for _, m := range p.members {
		id := m.mark(discardAnnotation)
		switch {
		case id == "":
		case m.claim.DeletionTimestamp != nil:
			if m.runs() && m.listed == nil {
				p.do(Delete, m.pod, "Replacing", "deleting the pod %s, so that it gets a new volume", m.name)
			} else {
				p.wait("Replacing", "waiting until the claim %s is gone: %s", m.claim.Name, m.problem())
			}
		case m.listed != nil:
			p.withdrawDiscard(m)
		case m.isDamaged() && !slices.Contains(p.Spec.ReplaceMembers, id):
			p.annotate(m.claim, discardAnnotation, "", "Configuring", "it stays, because its data is damaged")
		case !m.wanted && (m.expected || m.pod != nil):
			p.wait("ScalingDown", "waiting until the pod %s is gone", m.name)
		case p.dependent(m) != "":
			p.wait("Replacing", "keeping the claim %s, because the keyspace %s has no majority", m.claim.Name, p.dependent(m))
		case m.mark(borrowedAnnotation) != "":
			p.need("LeftoverVolume", "the member of the claim %s was removed, but the claim may have other data too: delete it, and then any pod %s", m.claim.Name, m.name)
		default:
			p.do(Delete, m.claim, "DeletingVolume", "deleting the claim %s, because its member %s was removed", m.claim.Name, id)
		}
	}
}

// withdrawDiscard undoes the preparation of a removal that is no longer wanted.
func (p *planner) withdrawDiscard(m *member) {
	switch {
	case m.mark(discardAnnotation) == m.listed.ID && (!m.wanted || p.consent(m) != ""):
	case slices.Contains(p.Drained, m.name):
		p.call(http.MethodPost, "/cluster/drain", map[string]any{"node_id": m.name, "undo": true},
			"Configuring", "allowing keyspaces on %s again, because it stays", m.name)
	default:
		p.annotate(m.claim, discardAnnotation, "", "Configuring", "its member stays")
	}
}

func (p *planner) growVolumes() {
	size := *p.Spec.Storage.Size
	for _, m := range p.members {
		switch {
		case !m.wanted || m.claim == nil || m.claim.Status.Phase != corev1.ClaimBound || m.claim.DeletionTimestamp != nil:
		case m.claim.Spec.Resources.Requests.Storage().Cmp(size) < 0:
			claim := m.claim.DeepCopy()
			claim.Spec.Resources.Requests[corev1.ResourceStorage] = size
			p.plan.Actions = append(p.plan.Actions, Action{
				Note: note("GrowingVolumes", "enlarging the claim %s to %s", claim.Name, &size), Object: claim, RefusalReason: "VolumeCannotGrow",
			})
		case m.claim.Status.Capacity.Storage().Cmp(size) < 0:
			p.wait("GrowingVolumes", "waiting for the storage driver to enlarge the claim %s; see its events", m.claim.Name)
		}
	}
}

// takeBackGrowth lowers the requests that still wait for the size in the template. They must stay above the capacity.
func (p *planner) takeBackGrowth(set *appsv1.StatefulSet) {
	mistaken := *set.Spec.VolumeClaimTemplates[0].Spec.Resources.Requests.Storage()
	for _, m := range p.members {
		if m.claim == nil || m.claim.Status.Phase != corev1.ClaimBound || !m.claim.Spec.Resources.Requests.Storage().Equal(mistaken) {
			continue
		}
		size := resource.NewQuantity(max(p.Spec.Storage.Size.Value(), m.claim.Status.Capacity.Storage().Value()+1<<20), resource.BinarySI)
		if size.Cmp(mistaken) < 0 {
			claim := m.claim.DeepCopy()
			claim.Spec.Resources.Requests[corev1.ResourceStorage] = *size
			p.do(Save, claim, "GrowingVolumes", "lowering the request of the claim %s to %s", claim.Name, size)
		}
	}
}

// volumeSize is 0 until a member has a volume.
func (p *planner) volumeSize() *resource.Quantity {
	var size int64
	for _, m := range p.members {
		if m.claim != nil && m.claim.Status.Phase == corev1.ClaimBound {
			size = max(size, min(m.claim.Spec.Resources.Requests.Storage().Value(), m.claim.Status.Capacity.Storage().Value()))
		}
	}
	return resource.NewQuantity(size, resource.BinarySI)
}

// hasOutdatedClaimTemplate reports whether a new member would get another volume than the spec says.
func (p *planner) hasOutdatedClaimTemplate(set *appsv1.StatefulSet) bool {
	return slices.ContainsFunc(set.Spec.VolumeClaimTemplates, func(template corev1.PersistentVolumeClaim) bool {
		return !template.Spec.Resources.Requests.Storage().Equal(*p.Spec.Storage.Size) ||
			!ptr.Equal(template.Spec.StorageClassName, p.Spec.Storage.ClassName)
	})
}

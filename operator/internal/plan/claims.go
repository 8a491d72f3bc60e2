package plan

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
)

// On a claim that a member has used without anyone's consent. It may have other data too, so only a person deletes it.
const borrowedAnnotation = api.Group + "/borrowed"

func (p *planner) needOwnClaim(name string) bool {
	return p.need("ForeignCluster", "the claim %s has a member's name, but is not from this cluster: delete it, choose another name "+
		"for the cluster, or let the member use it with the annotation %s=%s", name, AdoptAnnotation, p.Name)
}

// ownsClaims returns true if raising the number of pods to count would start none on a foreign claim.
func (p *planner) ownsClaims(role objects.Role, count int32) bool {
	for ordinal := p.replicas(role); ordinal < count; ordinal++ {
		name := p.PodName(role, ordinal)
		if p.Pods[name] == nil && p.ForeignClaims[p.id.ClaimName(name)] != nil {
			return p.needOwnClaim(p.id.ClaimName(name))
		}
	}
	return true
}

// adoptClaims labels the foreign claims that belong to this cluster. A StatefulSet uses any claim with the right name.
func (p *planner) adoptClaims() bool {
	for _, claim := range sorted(p.ForeignClaims) {
		volumes, pod := objects.SplitClaimName(claim.Name)
		isInUse := p.Pods[pod] != nil && volumes == p.id.Volumes
		noted, why := claim.Annotations[clusterAnnotation], ""
		claim = claim.DeepCopy()
		switch {
		case noted != "" && (noted == p.id.ClusterID || p.ConfigMaps[p.IdentityName()] == nil):
			why = "it has the data of cluster " + noted
		case claim.Annotations[AdoptAnnotation] == p.Name && p.ConfigMaps[p.IdentityName()] != nil:
			why = "its annotation asks for that"
		case isInUse && p.id.ClusterID != "" && p.Nodes[pod].ClusterID == p.id.ClusterID:
			why = pod + " has its data there"
			metav1.SetMetaDataAnnotation(&claim.ObjectMeta, borrowedAnnotation, "true")
		case isInUse:
			p.needOwnClaim(claim.Name)
		}
		if why != "" {
			claim.Labels = labels.Merge(claim.Labels, p.SelectorOf(p.RoleOfClaim(claim.Name)).MatchLabels)
			return p.do(Save, claim, "Adopting", "labelling the claim %s, because %s", claim.Name, why)
		}
	}
	return true
}

// isMistaken reports whether a claim that has never had a volume asks for another one than the spec.
func (p *planner) isMistaken(claim *corev1.PersistentVolumeClaim) bool {
	spec, class := claim.Spec, p.Spec.Storage.ClassName
	isUnused := claim.Status.Phase == corev1.ClaimPending && claim.DeletionTimestamp == nil && spec.VolumeName == "" &&
		spec.DataSourceRef == nil && spec.Selector == nil && claim.Annotations[clusterAnnotation]+claim.Annotations[AdoptAnnotation] == ""
	return isUnused && (!spec.Resources.Requests.Storage().Equal(*p.Spec.Storage.Size) ||
		class != nil && spec.StorageClassName != nil && *class != *spec.StorageClassName)
}

// retryClaims lets a corrected size or class take effect, because a pending claim cannot change.
func (p *planner) retryClaims() bool {
	for _, m := range p.members {
		switch set, claim := p.Sets[p.SetName(m.role)], p.Claims[p.id.ClaimName(m.name)]; {
		case set != nil && (volumesOf(set) != p.id.Volumes || p.hasOutdatedClaimTemplate(set)):
		case m.runs() && m.pod.Status.Phase == corev1.PodPending && m.pod.Spec.NodeName == "" && m.claim == nil &&
			p.ForeignClaims[p.id.ClaimName(m.name)] == nil && p.Now.Sub(m.pod.CreationTimestamp.Time) > creationPatience:
			p.do(Delete, m.pod, "Configuring", "deleting the pod %s, so that it gets a claim", m.name)
		case claim != nil && p.isMistaken(claim):
			p.do(Delete, claim, "Configuring", "deleting the claim %s, because it has no volume, and spec.storage has changed", claim.Name)
		}
	}
	return true
}

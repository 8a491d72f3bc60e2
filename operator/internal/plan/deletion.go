package plan

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
)

const finalizer = api.Group + "/delete-volumes"

func (p *planner) setFinalizer(wanted bool) bool {
	cluster := p.KvstoreCluster.DeepCopy()
	if wanted {
		return !controllerutil.AddFinalizer(cluster, finalizer) ||
			p.do(Patch, cluster, "Configuring", "adding a finalizer, because the volumes are to be deleted with this resource")
	}
	return !controllerutil.RemoveFinalizer(cluster, finalizer) ||
		p.do(Patch, cluster, "Configuring", "removing the finalizer, because no volumes are to be deleted")
}

// releaseSpec returns the fields that an earlier operator took over when it added the finalizer. They make server-side applies fail.
func (p *planner) releaseSpec() bool {
	cluster := p.KvstoreCluster.DeepCopy()
	cluster.ManagedFields = slices.DeleteFunc(cluster.ManagedFields, func(entry metav1.ManagedFieldsEntry) bool {
		return entry.Manager == objects.Manager && strings.Contains(objects.JSON(entry.FieldsV1), `"f:spec"`)
	})
	return len(cluster.ManagedFields) == len(p.ManagedFields) || len(cluster.ManagedFields) == 0 ||
		p.do(Patch, cluster, "Configuring", "giving up the operator's ownership of fields in the spec")
}

// finalize deletes data only if this very resource was deleted with the policy Delete, and is not paused.
func (p *planner) finalize(hasIdentity bool) {
	identity := p.ConfigMaps[p.IdentityName()]
	keeps := p.Spec.DeletionPolicy != "Delete" || !controllerutil.ContainsFinalizer(p.KvstoreCluster, finalizer) ||
		p.DefinitionDeleted || identity == nil || controllerutil.ContainsFinalizer(p.KvstoreCluster, metav1.FinalizerOrphanDependents) ||
		p.id.Previous != nil || p.Spec.Paused || !hasIdentity ||
		slices.ContainsFunc(sorted(p.Sets), func(set *appsv1.StatefulSet) bool { return !metav1.IsControlledBy(set, p.KvstoreCluster) }) ||
		!p.checkOneCluster()
	if keeps {
		p.setFinalizer(false)
		return
	}
	// The StatefulSets go first, or they would create new claims. The identity goes last, because it names the claims.
	var doomed []client.Object
	for _, set := range sorted(p.Sets) {
		doomed = append(doomed, set)
	}
	for _, m := range p.members {
		id := m.mark(clusterAnnotation)
		if m.mark(borrowedAnnotation) != "" {
			continue
		}
		if id != "" && id == p.id.ClusterID || id == "" && m.claim != nil && !m.claim.CreationTimestamp.Before(&p.CreationTimestamp) {
			doomed = append(doomed, m.claim)
		}
	}
	for _, secret := range sorted(p.Secrets) {
		if secret.Name == p.IssuerName() || slices.ContainsFunc(objects.Holders, func(h objects.Holder) bool { return secret.Name == p.SecretName(h) }) {
			doomed = append(doomed, secret)
		}
	}
	if !p.retireClaims() {
		return
	}
	for _, object := range append(doomed, identity) {
		if object.GetDeletionTimestamp() == nil {
			p.do(Delete, object, "Deleting", "deleting the %s %s, because the deletion policy is Delete", objects.Kind(object), object.GetName())
			return
		}
	}
	p.setFinalizer(false)
}

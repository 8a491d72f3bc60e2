package plan

import (
	"cmp"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
)

// AdoptAnnotation lets a resource take over a cluster of the plain chart. It names the Secret with root's certificate.
const AdoptAnnotation = api.Group + "/adopt"

// AdoptedSecrets names the Secrets from which a cluster that is being adopted keeps its certificates.
func (s *State) AdoptedSecrets() map[objects.Holder]string {
	set := s.Sets[s.Name]
	if set == nil || s.Annotations[AdoptAnnotation] == "" || s.ConfigMaps[s.IdentityName()] != nil {
		return nil
	}
	return map[objects.Holder]string{objects.Root: s.Annotations[AdoptAnnotation], objects.Members: cmp.Or(secretOf(set, "tls"), s.Name+"-tls")}
}

func secretOf(set *appsv1.StatefulSet, volumeName string) string {
	for _, volume := range set.Spec.Template.Spec.Volumes {
		if volume.Name == volumeName && volume.Secret != nil {
			return volume.Secret.SecretName
		}
	}
	return ""
}

func isForeign(set *appsv1.StatefulSet) bool {
	return set.Labels[objects.ManagerLabel] != objects.Manager
}

// adopt changes nothing of the plain chart until it has reached the cluster as root.
func (p *planner) adopt(set *appsv1.StatefulSet) bool {
	switch {
	case p.Annotations[AdoptAnnotation] == "":
		return p.need("ForeignCluster", "the StatefulSet %s belongs to another installation: choose another name, "+
			"or adopt it with the annotation %s", set.Name, AdoptAnnotation)
	case p.Status.ClusterID != "":
		return p.need("ForeignCluster", "this resource belongs to cluster %s: to adopt another one, create it again", p.Status.ClusterID)
	case *set.Spec.Replicas != p.Spec.Members:
		return p.need("ForeignCluster", "to adopt the cluster, set spec.members to its %d replicas", *set.Spec.Replicas)
	case secretOf(set, "encryption") != string(ptr.Deref(p.Spec.Encryption, api.Encryption{}).SecretName):
		return p.need("ForeignCluster", "to adopt the cluster, create this resource again with the encryption.secretName of the chart")
	case !p.adoptCertificate(objects.Members) || !p.adoptCertificate(objects.Root):
		return false
	case p.Leader == "":
		return p.wait("Adopting", "waiting for a leader; %s: %s", p.members[0].name, p.members[0].problem())
	}
	id := objects.Identity{ClusterID: p.Nodes[p.Leader].ClusterID, Volumes: volumesOf(set), Adopted: set.UID}
	return p.saveIdentity(id, "Adopting", "adopting cluster %s, as the annotation asks", id.ClusterID)
}

func (p *planner) adoptCertificate(holder objects.Holder) bool {
	name := p.AdoptedSecrets()[holder]
	pair, cas := objects.Credentials(p.Secrets[name])
	if !pair.IsValid(cas, p.Now) {
		return p.need("CertificatesInvalid", "to adopt the cluster, the Secret %q needs ca.crt, and a valid tls.crt and tls.key for %s", name, holder)
	}
	return p.ensure(p.Secrets[p.SecretName(holder)], p.Secret(holder, pair, cas))
}

// takeOver makes the resource the owner of the StatefulSets, and stops them from restarting pods or deleting claims.
func (p *planner) takeOver() bool {
	for _, set := range sorted(p.Sets) {
		isOwn := metav1.IsControlledBy(set, p.KvstoreCluster)
		switch {
		case set.DeletionTimestamp != nil || !isOwn && metav1.GetControllerOf(set) != nil:
			return p.wait("Configuring", "waiting until the earlier StatefulSet %s is gone", set.Name)
		case isOwn:
			continue
		case isForeign(set) && set.UID != p.id.Adopted:
			return p.need("ForeignCluster", "the StatefulSet %s belongs to another installation than the ConfigMap %s: "+
				"to adopt it, delete this resource and that ConfigMap first", set.Name, p.IdentityName())
		}
		set = set.DeepCopy()
		set.OwnerReferences, set.Labels[objects.ManagerLabel] = p.Owned(p.KvstoreCluster, set.Name).OwnerReferences, objects.Manager
		set.Spec.UpdateStrategy = appsv1.StatefulSetUpdateStrategy{Type: appsv1.OnDeleteStatefulSetStrategyType}
		set.Spec.PersistentVolumeClaimRetentionPolicy = nil
		return p.do(Save, set, "Adopting", "taking over the StatefulSet %s", set.Name)
	}
	return true
}

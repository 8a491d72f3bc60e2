package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// KvstoreKeyspace is a further keyspace of a cluster. Deleting it keeps the keyspace.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:categories=kvstore,shortName=kvk
// +kubebuilder:metadata:annotations="helm.sh/resource-policy=keep"
// +kubebuilder:validation:XValidation:rule="has(self.spec.name) ? self.spec.name != 'default' : self.metadata.name != 'default' && self.metadata.name.matches('^[-a-z0-9]{1,63}$')",message="the name of the keyspace must not be default, and has at most 63 letters, digits and hyphens"
// +kubebuilder:printcolumn:name=Cluster,type=string,JSONPath=`.spec.cluster`
// +kubebuilder:printcolumn:name=Available,type=string,JSONPath=`.status.conditions[?(@.type=="Available")].status`
// +kubebuilder:printcolumn:name=State,type=string,JSONPath=`.status.conditions[?(@.type=="Available")].reason`
// +kubebuilder:printcolumn:name=Leader,type=string,JSONPath=`.status.leader`
// +kubebuilder:printcolumn:name=Keys,type=integer,JSONPath=`.status.keys`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
type KvstoreKeyspace struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	Spec              KeyspaceSpec `json:"spec"`
	// +kubebuilder:default={"observedGeneration":-1}
	Status KeyspaceStatus `json:"status,omitempty"`
}

// KvstoreKeyspaceList is a list of KvstoreKeyspace.
// +kubebuilder:object:root=true
type KvstoreKeyspaceList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []KvstoreKeyspace `json:"items"`
}

// Conditions returns the common part of the status.
func (k *KvstoreKeyspace) Conditions() *Conditioned { return &k.Status.Conditioned }

// KeyspaceSpec describes a keyspace.
// +kubebuilder:validation:XValidation:rule="has(self.name) ? has(oldSelf.name) && self.name == oldSelf.name : !has(oldSelf.name)",message="cannot change",fieldPath=".name"
type KeyspaceSpec struct {
	ClusterRef `json:",inline"`
	// The name of the keyspace, if it is not that of this resource.
	Name KeyspaceName `json:"name,omitempty"`
	// The number of members that have a copy.
	// +kubebuilder:default=3
	// +kubebuilder:validation:Enum=1;3;5;7
	Replicas int32 `json:"replicas,omitempty"`
	// The quota of keys. By default, there is none.
	// +kubebuilder:validation:Minimum=0
	KeysMax int64 `json:"keysMax,omitempty"`
	// The quota for the size of keys and values. By default, there is none.
	// +kubebuilder:validation:XValidation:rule="!quantity(string(self)).isLessThan(quantity('0'))",message="must not be negative"
	// +optional
	BytesMax resource.Quantity `json:"bytesMax,omitzero"`
}

// KeyspaceStatus is the observed state of a keyspace.
type KeyspaceStatus struct {
	Conditioned `json:",inline"`
	// A keyspace has its own cluster id.
	ClusterID string `json:"clusterId,omitempty"`
	Leader    string `json:"leader,omitempty"`
	Keys      int64  `json:"keys,omitempty"`
	Bytes     int64  `json:"bytes,omitempty"`
}

// ClusterName returns spec.cluster.
func (k *KvstoreKeyspace) ClusterName() string { return string(k.Spec.Cluster) }

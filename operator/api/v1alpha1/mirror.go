package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// KvstoreMirror makes an empty cluster the standby of another one. Deleting it keeps the data and the role.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:categories=kvstore,shortName=kvm
// +kubebuilder:metadata:annotations="helm.sh/resource-policy=keep"
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z][-a-z0-9]{0,39}$')",message="metadata.name must begin with a letter, and have at most 40 letters, digits and hyphens"
// +kubebuilder:printcolumn:name=Cluster,type=string,JSONPath=`.spec.cluster`
// +kubebuilder:printcolumn:name=Role,type=string,JSONPath=`.status.role`
// +kubebuilder:printcolumn:name=Current,type=string,JSONPath=`.status.conditions[?(@.type=="Current")].status`
// +kubebuilder:printcolumn:name=Lag,type=string,JSONPath=`.status.lag`
// +kubebuilder:printcolumn:name=State,type=string,JSONPath=`.status.conditions[?(@.type=="Current")].reason`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
type KvstoreMirror struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	Spec              MirrorSpec `json:"spec"`
	// +kubebuilder:default={"observedGeneration":-1}
	Status MirrorStatus `json:"status,omitempty"`
}

// KvstoreMirrorList is a list of KvstoreMirror.
// +kubebuilder:object:root=true
type KvstoreMirrorList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []KvstoreMirror `json:"items"`
}

// Conditions returns the common part of the status.
func (m *KvstoreMirror) Conditions() *Conditioned { return &m.Status.Conditioned }

// MirrorSpec describes a standby.
type MirrorSpec struct {
	ClusterRef `json:",inline"`
	From       MirrorSource `json:"from"`
	// Copy an encrypted cluster to one without encryption.
	AllowPlaintext bool `json:"allowPlaintext,omitempty"`
}

// MirrorSource is the primary.
type MirrorSource struct {
	// Its addresses, such as https://east.example.com:8081.
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:Pattern=`^https?://[^\s,/]+$`
	Servers []string `json:"servers"`
	// The source is etcd.
	Etcd bool `json:"etcd,omitempty"`
	// A Secret with the source's ca.crt, and the tls.crt and tls.key of its user root.
	TLSSecretName Name `json:"tlsSecretName,omitempty"`
}

// MirrorStatus is the observed state of a standby.
type MirrorStatus struct {
	Conditioned `json:",inline"`
	// The role of the cluster. It is empty until the first copy begins.
	Role string `json:"role,omitempty"`
	Lag  string `json:"lag,omitempty"`
}

// ClusterName returns spec.cluster.
func (m *KvstoreMirror) ClusterName() string { return string(m.Spec.Cluster) }

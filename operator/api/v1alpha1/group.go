// Package v1alpha1 has the resources of the kvstore operator.
//
// +kubebuilder:object:generate=true
// +groupName=kvstore.internal
package v1alpha1

import (
	"strings"
	"time"
	"unicode"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

//go:generate go tool controller-gen object crd:maxDescLen=240 paths=. output:crd:dir=../../../deploy/helm/kvstore-operator/definitions

// Group is the API group, and the prefix of the operator's labels and annotations.
const Group = "kvstore.internal"

// GroupVersion identifies the resources of this package.
var GroupVersion = schema.GroupVersion{Group: Group, Version: "v1alpha1"}

// AddToScheme registers all resources.
func AddToScheme(scheme *runtime.Scheme) {
	scheme.AddKnownTypes(GroupVersion,
		&KvstoreCluster{}, &KvstoreClusterList{}, &KvstoreBackup{}, &KvstoreBackupList{},
		&KvstoreRestore{}, &KvstoreRestoreList{}, &KvstoreKeyspace{}, &KvstoreKeyspaceList{},
		&KvstoreMirror{}, &KvstoreMirrorList{})
	metav1.AddToGroupVersion(scheme, GroupVersion)
}

// The types of conditions. docs/reference/kubernetes.md explains them.
const (
	Ready             = "Ready"
	Available         = "Available"
	Redundant         = "Redundant"
	Progressing       = "Progressing"
	CertificatesValid = "CertificatesValid"
	ActionNeeded      = "ActionNeeded"
	Current           = "Current"
	Verified          = "Verified"
	Planned           = "Planned"
	Complete          = "Complete"
	Failed            = "Failed"
)

// Duration is a time such as 90s or 1h30m.
// +kubebuilder:validation:MaxLength=32
// +kubebuilder:validation:XValidation:rule="self.matches('^([0-9]{1,5}(ms|s|m|h))+$')",message="must be a duration such as 90s, 10m or 168h"
type Duration string

// Value returns 0 for an empty duration. The schema rules out malformed ones.
func (d Duration) Value() time.Duration {
	value, _ := time.ParseDuration(string(d))
	return value
}

// Name is the name of an object in the same namespace.
// +kubebuilder:validation:MaxLength=253
// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
type Name string

// KeyspaceName has up to 63 lower-case letters, digits and inner hyphens.
// +kubebuilder:validation:MaxLength=63
// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
type KeyspaceName string

// ClusterRef is the part of a spec that names its cluster.
type ClusterRef struct {
	// The KvstoreCluster, in the same namespace.
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="cannot change: create this resource again"
	Cluster Name `json:"cluster"`
}

// Conditioned is the part that every status has.
type Conditioned struct {
	// The generation of the spec that this status describes. It is -1 at first, so that Helm and Flux wait for the operator.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// Is reports whether a condition is true.
func (c *Conditioned) Is(condition string) bool {
	return meta.IsStatusConditionTrue(c.Conditions, condition)
}

// Get returns a condition, or the zero value.
func (c *Conditioned) Get(condition string) metav1.Condition {
	if found := meta.FindStatusCondition(c.Conditions, condition); found != nil {
		return *found
	}
	return metav1.Condition{}
}

// Set adds or changes a condition.
func (c *Conditioned) Set(condition string, holds bool, reason, message string) {
	status := metav1.ConditionFalse
	if holds {
		status = metav1.ConditionTrue
	}
	meta.SetStatusCondition(&c.Conditions, metav1.Condition{
		Type: condition, Status: status, Reason: reason, Message: Printable(message), ObservedGeneration: c.ObservedGeneration,
	})
}

// Printable makes the output of a program fit for an event and a terminal.
func Printable(text string) string {
	const bytesMax = 1000
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }), " ")
	if len(text) > bytesMax {
		text = text[:bytesMax] + "..."
	}
	return strings.ToValidUTF8(text, "")
}

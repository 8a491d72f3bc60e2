package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// KvstoreRestore replaces a cluster with a new one, once it is confirmed.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:categories=kvstore,shortName=kvr
// +kubebuilder:metadata:annotations="helm.sh/resource-policy=keep"
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z][-a-z0-9]{0,39}$')",message="metadata.name must begin with a letter, and have at most 40 letters, digits and hyphens"
// +kubebuilder:validation:XValidation:rule="!has(oldSelf.status) || !has(oldSelf.status.clusterId) || self.spec == oldSelf.spec",message="this restore is complete: delete it, and create another one"
// +kubebuilder:printcolumn:name=Cluster,type=string,JSONPath=`.spec.cluster`
// +kubebuilder:printcolumn:name=State,type=string,JSONPath=`.status.conditions[?(@.type=="Complete")].reason`
// +kubebuilder:printcolumn:name=Source,type=string,JSONPath=`.status.source`
// +kubebuilder:printcolumn:name=Replaces,type=string,JSONPath=`.status.replaces`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
type KvstoreRestore struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	Spec              RestoreSpec `json:"spec"`
	// +kubebuilder:default={"observedGeneration":-1}
	Status RestoreStatus `json:"status,omitempty"`
}

// KvstoreRestoreList is a list of KvstoreRestore.
// +kubebuilder:object:root=true
type KvstoreRestoreList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []KvstoreRestore `json:"items"`
}

// Conditions returns the common part of the status.
func (r *KvstoreRestore) Conditions() *Conditioned { return &r.Status.Conditioned }

// RestoreSpec describes a restore.
type RestoreSpec struct {
	ClusterRef `json:",inline"`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="cannot change: create another KvstoreRestore"
	From RestoreSource `json:"from"`
	// The id of the cluster that will be replaced. Nothing changes without it.
	// +kubebuilder:validation:MaxLength=64
	Confirm string `json:"confirm,omitempty"`
}

// RestoreSource is where the data of the new cluster comes from.
// +kubebuilder:validation:XValidation:rule="(has(self.survivors) && self.survivors) != has(self.backup)",message="needs exactly one of survivors and backup"
// +kubebuilder:validation:XValidation:rule="!has(self.inPlace) || !self.inPlace || !has(self.backup)",message="needs survivors",fieldPath=".inPlace"
type RestoreSource struct {
	// Use the member with the newest log, after a lost quorum.
	Survivors bool `json:"survivors,omitempty"`
	// Let the survivors continue on their volumes, with all keyspaces. The other members' volumes can never rejoin.
	InPlace bool          `json:"inPlace,omitempty"`
	Backup  *BackupSource `json:"backup,omitempty"`
}

// BackupSource is a moment in a backup. By default, it is the newest.
// +kubebuilder:validation:XValidation:rule="!has(self.until) || !has(self.revision)",message="may have only one of until and revision"
// +kubebuilder:validation:XValidation:rule="!has(self.allKeyspaces) || !self.allKeyspaces || !has(self.revision)",message="cannot be combined with revision, because each keyspace has its own: use until",fieldPath=".allKeyspaces"
// +kubebuilder:validation:XValidation:rule="!has(self.skipKeyspaces) || !has(self.revision)",message="cannot be combined with revision, because each keyspace has its own: use until",fieldPath=".skipKeyspaces"
// +kubebuilder:validation:XValidation:rule="!has(self.keyspace) || !has(self.skipKeyspaces) && !(has(self.allKeyspaces) && self.allKeyspaces)",message="cannot be combined with allKeyspaces or skipKeyspaces",fieldPath=".keyspace"
type BackupSource struct {
	Location `json:",inline"`
	// The Secret with the key of an encrypted backup.
	KeySecretName Name `json:"keySecretName,omitempty"`
	// The cluster that was backed up. By default, it is the one that is replaced, or the only one in the location.
	// +kubebuilder:validation:MaxLength=64
	// +kubebuilder:validation:XValidation:rule="self.matches('^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$')",message="must be the uuid of a cluster, as in its status"
	ClusterID string `json:"clusterId,omitempty"`
	// Restore only this keyspace, as the new cluster's default. By default, all in the backup are restored.
	Keyspace KeyspaceName `json:"keyspace,omitempty"`
	// Refuse a backup that has only one keyspace of its cluster.
	AllKeyspaces bool `json:"allKeyspaces,omitempty"`
	// Omit these, for example because their backup is damaged.
	// +kubebuilder:validation:MaxItems=64
	SkipKeyspaces []KeyspaceName `json:"skipKeyspaces,omitempty"`
	// A time such as 2026-03-01T12:00:00Z.
	// +kubebuilder:validation:Format=date-time
	Until string `json:"until,omitempty"`
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=9007199254740991
	Revision int64 `json:"revision,omitempty"`
}

// InCluster returns the source for a restore that replaces the cluster with this id and these further keyspaces.
func (s BackupSource) InCluster(id string, keyspaces []string) *BackupSource {
	if s.ClusterID == "" && (s.Keyspace == "" || s.Keyspace == "default") { // any other has its own id
		s.ClusterID = id
	}
	// A backup that lacks the cluster's keyspaces must not replace it unasked.
	s.AllKeyspaces = s.AllKeyspaces || s.Keyspace == "" && s.ClusterID == id && len(keyspaces) > 0
	return &s
}

// RestoreStatus is the plan and the result of a restore.
type RestoreStatus struct {
	Conditioned `json:",inline"`
	// The id that spec.confirm needs.
	Replaces string `json:"replaces,omitempty"`
	// The cluster was not available when the restore was created. If it recovers, the restore fails.
	DuringOutage bool `json:"duringOutage,omitempty"`
	// The member whose data is used, or "backup".
	Source    string     `json:"source,omitempty"`
	Survivors []Survivor `json:"survivors,omitempty"`
	// With inPlace: the members that are given up, and the keyspaces that are recovered besides default.
	Lost      []string `json:"lost,omitempty"`
	Keyspaces []string `json:"keyspaces,omitempty"`
	// The newest revision in the backup.
	BackupRevision int64 `json:"backupRevision,omitempty"`
	// The source with the newest data.
	Newest string `json:"newest,omitempty"`
	// The id of the new cluster.
	ClusterID string `json:"clusterId,omitempty"`
}

// HasEnded reports whether the restore is complete or has failed. Both are final.
func (r *KvstoreRestore) HasEnded() bool { return r.Status.Is(Complete) || r.Status.Is(Failed) }

// IsConfirmed reports whether the restore has a plan, and consent to it.
func (r *KvstoreRestore) IsConfirmed() bool {
	return r.Status.Is(Planned) && r.Spec.Confirm == r.Status.Replaces && !r.HasEnded() && r.DeletionTimestamp == nil
}

// ClusterName returns spec.cluster.
func (r *KvstoreRestore) ClusterName() string { return string(r.Spec.Cluster) }

// NeedsOutage reports whether the consent ends when the cluster recovers.
func (r *KvstoreRestore) NeedsOutage() bool { return r.Spec.From.Survivors || r.Status.DuringOutage }

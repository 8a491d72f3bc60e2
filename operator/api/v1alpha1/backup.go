package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// KvstoreBackup runs a continuous backup, and tests it. Deleting it keeps the files.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:categories=kvstore,shortName=kvb
// +kubebuilder:metadata:annotations="helm.sh/resource-policy=keep"
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z][-a-z0-9]{0,39}$')",message="metadata.name must begin with a letter, and have at most 40 letters, digits and hyphens"
// +kubebuilder:printcolumn:name=Cluster,type=string,JSONPath=`.spec.cluster`
// +kubebuilder:printcolumn:name=Current,type=string,JSONPath=`.status.conditions[?(@.type=="Current")].status`
// +kubebuilder:printcolumn:name=Test,type=string,JSONPath=`.status.conditions[?(@.type=="Verified")].reason`
// +kubebuilder:printcolumn:name=Newest,type=date,JSONPath=`.status.newest`
// +kubebuilder:printcolumn:name=State,type=string,JSONPath=`.status.conditions[?(@.type=="Current")].reason`
// +kubebuilder:printcolumn:name=Scope,type=string,JSONPath=`.status.scope`,priority=1
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
type KvstoreBackup struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	Spec              BackupSpec `json:"spec"`
	// +kubebuilder:default={"observedGeneration":-1}
	Status BackupStatus `json:"status,omitempty"`
}

// KvstoreBackupList is a list of KvstoreBackup.
// +kubebuilder:object:root=true
type KvstoreBackupList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []KvstoreBackup `json:"items"`
}

// Conditions returns the common part of the status.
func (b *KvstoreBackup) Conditions() *Conditioned { return &b.Status.Conditioned }

// BackupSpec describes a backup.
// +kubebuilder:validation:XValidation:rule="!has(self.claimSize) || has(self.to.claimName)",message="needs to.claimName",fieldPath=".claimSize"
// +kubebuilder:validation:XValidation:rule="!has(self.allKeyspaces) || !self.allKeyspaces || !has(self.keyspace) || self.keyspace == 'default'",message="cannot be combined with keyspace",fieldPath=".allKeyspaces"
// +kubebuilder:validation:XValidation:rule="(has(self.keyspace) ? self.keyspace : 'default') == (has(oldSelf.keyspace) ? oldSelf.keyspace : 'default')",message="cannot change, except between default and none",fieldPath=".keyspace"
type BackupSpec struct {
	ClusterRef `json:",inline"`
	// Back up only this keyspace. By default, the backup has all with their settings, also future ones.
	Keyspace KeyspaceName `json:"keyspace,omitempty"`
	// Overrides keyspace: default.
	AllKeyspaces bool     `json:"allKeyspaces,omitempty"`
	To           Location `json:"to"`
	// The name of an ended backup in the same location. Its files are otherwise kept by its own rules.
	// +kubebuilder:validation:Pattern=`^[-._A-Za-z0-9]{1,64}$`
	Replaces string `json:"replaces,omitempty"`
	// Create the claim with this size if it does not exist. It is never deleted.
	// +kubebuilder:validation:XValidation:rule="!quantity(string(self)).isLessThan(quantity('1Gi'))",message="must be at least 1Gi"
	ClaimSize *resource.Quantity `json:"claimSize,omitempty"`
	// A Secret whose entry "key" encrypts the backup. It has 32 bytes in base64.
	KeySecretName Name `json:"keySecretName,omitempty"`
	// Back up an encrypted cluster without a key.
	AllowPlaintext bool `json:"allowPlaintext,omitempty"`
	// The time between base snapshots.
	// +kubebuilder:default="6h"
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('1m') && duration(self) <= duration('744h')",message="must be at least 1m, and at most 744h"
	Base Duration `json:"base,omitempty"`
	// The time between change files. A disaster can lose the changes of this time.
	// +kubebuilder:default="10s"
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('1s') && duration(self) <= duration('1h')",message="must be between 1s and 1h"
	Changes Duration `json:"changes,omitempty"`
	// The files to keep, as in hours=48,daily=7. By default, none are removed.
	// +kubebuilder:validation:MaxLength=100
	// +kubebuilder:validation:XValidation:rule="(self + ',').matches('^((last|hours|daily|weekly|monthly)=[1-9][0-9]{0,3},)+$')",message="must be rules such as last=8,hours=48,daily=7,weekly=5,monthly=12"
	Keep string `json:"keep,omitempty"`
	// When to restore the backup as a test, in the format of a CronJob.
	// +kubebuilder:default="0 3 * * 0"
	// +kubebuilder:validation:MaxLength=100
	// +kubebuilder:validation:XValidation:rule="self.matches('^(@(hourly|daily|weekly|monthly|yearly)|[-*/,0-9]+( +[-*/,?0-9A-Za-z]+){3} +[-*/,?0-6A-Za-z]+)$')",message="must be a schedule such as @daily or '0 3 * * 0'"
	VerifySchedule string `json:"verifySchedule,omitempty"`
}

// OnlyKeyspace returns "" for a backup of all keyspaces.
func (s BackupSpec) OnlyKeyspace() KeyspaceName {
	if s.AllKeyspaces {
		return ""
	}
	return s.Keyspace
}

// Location is where backups are stored.
// +kubebuilder:validation:XValidation:rule="has(self.claimName) != has(self.rclone)",message="needs exactly one of claimName and rclone"
type Location struct {
	// An existing PersistentVolumeClaim.
	ClaimName Name    `json:"claimName,omitempty"`
	Rclone    *Rclone `json:"rclone,omitempty"`
}

// Rclone is a location in object storage.
type Rclone struct {
	// A remote and a path, such as s3:bucket/kv.
	// +kubebuilder:validation:MaxLength=1024
	// +kubebuilder:validation:XValidation:rule="self.matches('^[A-Za-z0-9_][-A-Za-z0-9_.]*:')",message="must be REMOTE:PATH, with a remote of the Secret"
	Path string `json:"path"`
	// A Secret whose entry "rclone.conf" defines the remote.
	SecretName Name `json:"secretName"`
	// The service account of the pods, for an identity in the cloud.
	ServiceAccountName Name `json:"serviceAccountName,omitempty"`
	// The image kvstore-backup, in the version of the cluster.
	// +kubebuilder:validation:Pattern=`^\S+$`
	Image string `json:"image"`
}

// BackupStatus is the observed state of a backup.
type BackupStatus struct {
	Conditioned `json:",inline"`
	// The keyspaces that are backed up, in words.
	Scope string `json:"scope,omitempty"`
	// The cluster or keyspace that the periods belong to.
	ClusterID string `json:"clusterId,omitempty"`
	// The end of the last period.
	Newest *metav1.Time `json:"newest,omitempty"`
	// The latest periods, of which every moment can be restored.
	Periods []Period `json:"periods,omitempty"`
}

// Period is a range of moments in a backup.
type Period struct {
	From          metav1.Time `json:"from"`
	Until         metav1.Time `json:"until"`
	FirstRevision int64       `json:"firstRevision"`
	LastRevision  int64       `json:"lastRevision"`
}

// ClusterName returns spec.cluster.
func (b *KvstoreBackup) ClusterName() string { return string(b.Spec.Cluster) }

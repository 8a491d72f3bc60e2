package v1alpha1

import (
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// KvstoreCluster is a cluster of kvstore with TLS and users.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:subresource:scale:specpath=.spec.members,statuspath=.status.replicas,selectorpath=.status.selector
// +kubebuilder:resource:categories=kvstore,shortName=kvc
// +kubebuilder:metadata:annotations="helm.sh/resource-policy=keep"
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z][-a-z0-9]{0,39}$')",message="metadata.name must begin with a letter, and have at most 40 letters, digits and hyphens"
// +kubebuilder:validation:XValidation:rule="!self.metadata.name.matches('-(peers|learners|identity|ca|issued)$')",message="metadata.name must not end with -peers, -learners, -identity, -ca or -issued, which name parts of other clusters"
// +kubebuilder:validation:XValidation:rule="!quantity(string(self.spec.storage.size)).isLessThan(quantity(string(oldSelf.spec.storage.size))) || has(oldSelf.status) && has(oldSelf.status.volumeSize) && !quantity(string(self.spec.storage.size)).isLessThan(quantity(string(oldSelf.status.volumeSize)))",message="cannot shrink below status.volumeSize, which the volumes have reached",fieldPath=".spec.storage.size"
// +kubebuilder:printcolumn:name=Available,type=string,JSONPath=`.status.conditions[?(@.type=="Available")].status`
// +kubebuilder:printcolumn:name=Members,type=string,JSONPath=`.status.current`
// +kubebuilder:printcolumn:name=Leader,type=string,JSONPath=`.status.leader`
// +kubebuilder:printcolumn:name=State,type=string,JSONPath=`.status.state`
// +kubebuilder:printcolumn:name=Revision,type=integer,JSONPath=`.status.revision`,priority=1
// +kubebuilder:printcolumn:name=ID,type=string,JSONPath=`.status.clusterId`,priority=1
// +kubebuilder:printcolumn:name=Image,type=string,JSONPath=`.spec.image`,priority=1
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
type KvstoreCluster struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	Spec              ClusterSpec `json:"spec"`
	// +kubebuilder:default={"observedGeneration":-1}
	Status ClusterStatus `json:"status,omitempty"`
}

// KvstoreClusterList is a list of KvstoreCluster.
// +kubebuilder:object:root=true
type KvstoreClusterList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []KvstoreCluster `json:"items"`
}

// Conditions returns the common part of the status.
func (c *KvstoreCluster) Conditions() *Conditioned { return &c.Status.Conditioned }

// ClusterSpec is the desired state of a cluster.
// +kubebuilder:validation:XValidation:rule="has(self.encryption) == has(oldSelf.encryption)",message="is fixed at creation",fieldPath=".encryption"
// +kubebuilder:validation:XValidation:rule="!has(self.restoreFrom) || has(oldSelf.restoreFrom)",message="applies only at creation: create a KvstoreRestore",fieldPath=".restoreFrom"
type ClusterSpec struct {
	// The number of voters.
	// +kubebuilder:default=3
	// +kubebuilder:validation:Enum=1;3;5;7
	Members int32 `json:"members,omitempty"`
	// The number of further members, which serve clients but do not vote.
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=10
	Learners int32 `json:"learners,omitempty"`
	// The image of the server.
	// +kubebuilder:validation:Pattern=`^\S+$`
	Image string `json:"image"`
	// +kubebuilder:default={}
	// +optional
	Upgrade Upgrade `json:"upgrade,omitzero"`
	// +kubebuilder:default={}
	// +optional
	Storage Storage `json:"storage,omitzero"`
	// +kubebuilder:default={}
	// +optional
	TLS TLS `json:"tls,omitzero"`
	// Serve etcd's API and the native gRPC API on port 2379.
	EtcdAPI bool `json:"etcdApi,omitempty"`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="is fixed at creation"
	Encryption *Encryption `json:"encryption,omitempty"`
	// Let pods log in with the token of their service account.
	ServiceAccounts *ServiceAccounts `json:"serviceAccounts,omitempty"`
	// Settings as for kvstore-server --set, such as history.keep_ms: 2h.
	// +kubebuilder:validation:MaxProperties=100
	// +kubebuilder:validation:XValidation:rule="self.all(k, !k.matches('^(node_id|cluster_name|zone|leader_zones|bind_address|advertise_address|data_dir|bootstrap|peers|initial_members|hold_feature_level|tls|encryption|membership)([.]|$)|^auth([.]required|$)'))",message="must not set names, zones, addresses, data_dir, bootstrap, hold_feature_level, tls, encryption, auth.required or membership"
	// +kubebuilder:validation:XValidation:rule="self.all(k, !k.startsWith('apis') || k.matches('^apis[.][01][.]options[.]'))",message="may set only the options of apis, as in apis.0.options.max_connections"
	Config map[string]string `json:"config,omitempty"`
	// +optional
	PodTemplate PodTemplate `json:"podTemplate,omitzero"`
	// The resources of the cluster's Jobs and agents. By default, each requests 128 MiB of memory, and is limited to 2 GiB.
	JobResources *corev1.ResourceRequirements `json:"jobResources,omitempty"`
	// +optional
	Service Service `json:"service,omitzero"`
	// Create a NetworkPolicy for the cluster's pods.
	NetworkPolicy *NetworkPolicy `json:"networkPolicy,omitempty"`
	// Create a PodMonitor and alert rules for the Prometheus operator. The metrics are then readable without a login.
	Monitoring *Monitoring `json:"monitoring,omitempty"`
	// The ids of the members whose volumes may be deleted, from status.members.
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=64
	// +kubebuilder:validation:XValidation:rule="self.all(id, id.matches('^[0-9a-f]{16}$'))",message="must have ids from status.members, not names"
	ReplaceMembers []string `json:"replaceMembers,omitempty"`
	// The time after which the volume of a silent member may be deleted. By default, it never is.
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('1m')",message="must be at least 1m"
	AutoReplaceAfter Duration `json:"autoReplaceAfter,omitempty"`
	// A backup for the first start.
	RestoreFrom *BackupSource `json:"restoreFrom,omitempty"`
	// With Delete, deleting this resource also deletes the cluster's volumes and certificates.
	// +kubebuilder:default=Retain
	// +kubebuilder:validation:Enum=Retain;Delete
	DeletionPolicy string `json:"deletionPolicy,omitempty"`
	// Stop all actions of the operator on this cluster.
	Paused bool `json:"paused,omitempty"`
	// Stop all members and agents, and keep their volumes.
	Stopped bool `json:"stopped,omitempty"`
}

// Upgrade controls what follows a change of the image.
type Upgrade struct {
	// The time for which the previous image can come back.
	// +kubebuilder:default="24h"
	HoldLevelFor Duration `json:"holdLevelFor,omitempty"`
}

// Storage describes the volume of each member.
type Storage struct {
	// Volumes can only grow. A size that they have not reached can be taken back.
	// +kubebuilder:default="10Gi"
	// +kubebuilder:validation:XValidation:rule="!quantity(string(self)).isLessThan(quantity('1Gi'))",message="must be at least 1Gi"
	Size *resource.Quantity `json:"size,omitempty"`
	// The storage class of new and replaced members.
	ClassName *string `json:"className,omitempty"`
}

// TLS describes the certificates.
type TLS struct {
	// An issuer of cert-manager for this cluster alone. By default, the cluster has its own CA.
	IssuerRef *IssuerRef `json:"issuerRef,omitempty"`
	// Further DNS names and IP addresses under which clients reach the cluster.
	// +kubebuilder:validation:MaxItems=32
	// +kubebuilder:validation:items:MaxLength=253
	// +kubebuilder:validation:XValidation:rule="self.all(n, isIP(n) || n.matches('^([*][.])?[-a-z0-9]+([.][-a-z0-9]+)*$'))",message="must have DNS names in lower case, or IP addresses"
	ExtraNames []string `json:"extraNames,omitempty"`
	// A higher number replaces the cluster's own CA.
	// +kubebuilder:default=0
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=2147483647
	// +kubebuilder:validation:XValidation:rule="self >= oldSelf",message="cannot decrease"
	CAGeneration int32 `json:"caGeneration,omitempty"`
	// The time that clients get to trust a new CA, and then again to replace their certificates.
	// +kubebuilder:default="168h"
	CAOverlap Duration `json:"caOverlap,omitempty"`
}

// IssuerRef names an issuer of cert-manager.
type IssuerRef struct {
	Name Name `json:"name"`
	// +kubebuilder:default=Issuer
	Kind string `json:"kind,omitempty"`
	// +kubebuilder:default="cert-manager.io"
	Group string `json:"group,omitempty"`
}

// Encryption turns on encryption at rest.
type Encryption struct {
	// A Secret whose entry "key" has 32 bytes in base64.
	SecretName Name `json:"secretName"`
}

// ServiceAccounts describes the tokens that the members accept.
type ServiceAccounts struct {
	// The issuer that "kubectl get --raw /.well-known/openid-configuration" shows.
	// +kubebuilder:default="https://kubernetes.default.svc.cluster.local"
	// +kubebuilder:validation:MinLength=1
	Issuer string `json:"issuer,omitempty"`
	// The audience that a pod must request. By default, it is NAME.NAMESPACE of this cluster.
	Audience string `json:"audience,omitempty"`
}

// PodTemplate has the settings of the members' pods.
type PodTemplate struct {
	Labels      map[string]string `json:"labels,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
	// By default, a member requests 2 GiB of memory, and is limited to that.
	Resources *corev1.ResourceRequirements `json:"resources,omitempty"`
	// Voters also need different hosts, and prefer different zones. {} or podAntiAffinity: {} removes these rules.
	Affinity          *corev1.Affinity              `json:"affinity,omitempty"`
	NodeSelector      map[string]string             `json:"nodeSelector,omitempty"`
	Tolerations       []corev1.Toleration           `json:"tolerations,omitempty"`
	PriorityClassName string                        `json:"priorityClassName,omitempty"`
	ImagePullSecrets  []corev1.LocalObjectReference `json:"imagePullSecrets,omitempty"`
	// A constraint without a labelSelector counts the voters, or the learners.
	TopologySpreadConstraints []corev1.TopologySpreadConstraint `json:"topologySpreadConstraints,omitempty"`
	// By default, fsGroup is 65532. {} leaves the ids to the platform, as OpenShift needs.
	SecurityContext *corev1.PodSecurityContext `json:"securityContext,omitempty"`
	// By default, a container has a read-only root and no privileges.
	ContainerSecurityContext *corev1.SecurityContext `json:"containerSecurityContext,omitempty"`
}

// Service describes the Service for clients.
type Service struct {
	// +kubebuilder:validation:Enum=ClusterIP;NodePort;LoadBalancer
	Type        corev1.ServiceType `json:"type,omitempty"`
	Annotations map[string]string  `json:"annotations,omitempty"`
	// +kubebuilder:validation:Enum=SingleStack;PreferDualStack;RequireDualStack
	IPFamilyPolicy *corev1.IPFamilyPolicy `json:"ipFamilyPolicy,omitempty"`
	// +kubebuilder:validation:MaxItems=2
	// +kubebuilder:validation:items:Enum=IPv4;IPv6
	IPFamilies []corev1.IPFamily `json:"ipFamilies,omitempty"`
}

// NetworkPolicy limits the connections to the members and agents.
type NetworkPolicy struct {
	// The clients and Prometheus. The cluster's own pods and the operator are always allowed.
	From []networkingv1.NetworkPolicyPeer `json:"from,omitempty"`
}

// Monitoring describes the PodMonitor and the PrometheusRule.
type Monitoring struct {
	// The labels by which Prometheus selects them.
	Labels map[string]string `json:"labels,omitempty"`
}

// ClusterStatus is the observed state of a cluster.
type ClusterStatus struct {
	Conditioned `json:",inline"`
	ClusterID   string `json:"clusterId,omitempty"`
	// Healthy, or the reason of the most urgent condition.
	State string `json:"state,omitempty"`
	// How many of the members have all writes, as in 2/3.
	Current string `json:"current,omitempty"`
	Leader  string `json:"leader,omitempty"`
	// The highest revision that the operator has seen.
	Revision     int64 `json:"revision,omitempty"`
	FeatureLevel int32 `json:"featureLevel,omitempty"`
	// When all members began to support a higher feature level.
	LevelHeldSince *metav1.Time   `json:"levelHeldSince,omitempty"`
	Members        []MemberStatus `json:"members,omitempty"`
	// The keyspaces besides default, when the cluster was last available.
	Keyspaces []string `json:"keyspaces,omitempty"`
	// The responding members of a cluster without a quorum, the one with the newest log first.
	Survivors []Survivor `json:"survivors,omitempty"`
	// The number of voters that have a pod, and their selector.
	Replicas int32  `json:"replicas,omitempty"`
	Selector string `json:"selector,omitempty"`
	// The largest size that a member's volume has reached.
	VolumeSize *resource.Quantity `json:"volumeSize,omitempty"`
	// The kinds of the objects that spec.networkPolicy and spec.monitoring have created.
	Extras []string `json:"extras,omitempty"`
}

// MemberStatus is the state of one member.
type MemberStatus struct {
	Name string `json:"name"`
	ID   string `json:"id,omitempty"`
	Role string `json:"role,omitempty"`
	// The log entries that it lacks.
	Lag     int64  `json:"lag,omitempty"`
	Image   string `json:"image,omitempty"`
	Problem string `json:"problem,omitempty"`
}

// Survivor is a member that still has its data.
type Survivor struct {
	Name string `json:"name"`
	// Its log may have a few later ones.
	Revision  int64 `json:"revision"`
	LastTerm  int64 `json:"lastTerm"`
	LastIndex int64 `json:"lastIndex"`
}

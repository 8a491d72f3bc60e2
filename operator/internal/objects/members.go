package objects

import (
	"fmt"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	api "kvstore/operator/api/v1alpha1"
)

// Role selects one of the two StatefulSets.
type Role string

// The roles, as the server names them.
const (
	Voter   Role = "voter"
	Learner Role = "learner"
)

// VersionAnnotation has the result of Cluster.Version on each pod.
const VersionAnnotation = api.Group + "/version"

// SetName is the name of a StatefulSet.
func (c Cluster) SetName(role Role) string {
	if role == Learner {
		return c.Name + "-learners"
	}
	return c.Name
}

// PodName is also the name of the member.
func (c Cluster) PodName(role Role, ordinal int32) string {
	return fmt.Sprintf("%s-%d", c.SetName(role), ordinal)
}

// SelectorOf matches the pods and claims of one StatefulSet.
func (c Cluster) SelectorOf(role Role) *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: labels.Merge(c.Selector("server"), labels.Set{RoleLabel: string(role)})}
}

// StatefulSet is Parallel, because the founders wait for each other, and OnDelete, because the operator chooses the order of restarts.
func (c Cluster) StatefulSet(role Role, id Identity, replicas int32) *appsv1.StatefulSet {
	return &appsv1.StatefulSet{ObjectMeta: c.Owned(c.KvstoreCluster, c.SetName(role)), Spec: appsv1.StatefulSetSpec{
		Replicas: &replicas, ServiceName: c.Name + "-peers", Selector: c.SelectorOf(role),
		PodManagementPolicy:  appsv1.ParallelPodManagement,
		UpdateStrategy:       appsv1.StatefulSetUpdateStrategy{Type: appsv1.OnDeleteStatefulSetStrategyType},
		Template:             c.MemberTemplate(role, id),
		VolumeClaimTemplates: []corev1.PersistentVolumeClaim{*c.Claim(role, id.VolumeName())},
	}}
}

// Claim is the volume of a member. It has no owner.
func (c Cluster) Claim(role Role, name string) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: c.Namespace, Name: name, Labels: c.SelectorOf(role).MatchLabels, Annotations: c.Kept(name).Annotations},
		Spec:       claimSpec(*c.Spec.Storage.Size, c.Spec.Storage.ClassName),
	}
}

func claimSpec(size resource.Quantity, class *string) corev1.PersistentVolumeClaimSpec {
	return corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, StorageClassName: class,
		Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: size}},
	}
}

// serverPod has what the members and the check of their settings share.
func (c Cluster) serverPod(component, node, file string) *pod {
	p := c.newPod(component, "kvstore-server", "--node-id="+node, "--data-dir="+volumePath+dataFolder,
		"--advertise-address="+c.RaftAddress(node), fmt.Sprintf("--set=apis.0.advertise=%s:%d", c.Host(node), HTTPPort))
	if c.Spec.EtcdAPI {
		p.flag("set", fmt.Sprintf("apis.1.advertise=%s:%d", c.Host(node), EtcdPort))
	}
	settings := &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: c.Name}}
	p.flag("config", p.mount("config", secretsPath+"config", corev1.VolumeSource{ConfigMap: settings})+"/"+file)
	p.mountSecret("tls", c.SecretName(Members))
	if c.Spec.ServiceAccounts != nil {
		p.mountAPIAccess()
	}
	if c.Spec.Encryption != nil {
		p.flag("set", "encryption.key=file:"+p.mountKey("encryption", c.Spec.Encryption.SecretName))
	}
	return p
}

// MemberTemplate is the pod that the spec asks for.
func (c Cluster) MemberTemplate(role Role, id Identity) corev1.PodTemplateSpec {
	given := c.Spec.PodTemplate
	metadata := metav1.ObjectMeta{
		Labels:      labels.Merge(given.Labels, c.SelectorOf(role).MatchLabels),
		Annotations: labels.Merge(given.Annotations, labels.Set{VersionAnnotation: c.Version(id)}),
	}
	p := c.serverPod("server", "$(POD)", FileOf(metadata))
	p.ObjectMeta = metadata
	p.main.Env = []corev1.EnvVar{{Name: "POD", ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.name"}}}}
	for _, name := range []string{"HOLD_FEATURE_LEVEL", "WATCH_CONFIG", "DETAILED_EXIT_CODE"} {
		p.env("KVSTORE_"+name, "true")
	}
	// For kubectl exec, which can read all data anyway.
	p.env("KVSTORE_SERVER", fmt.Sprint("https://localhost:", HTTPPort))
	p.env("KVSTORE_TLS", p.mountUser("root", c.SecretName(Root)))
	if key := c.restoreKey(id); key != "" {
		p.flag("set", "encryption.restore_key=file:"+p.mountKey("restore", key))
	}
	p.main.VolumeMounts = append(p.main.VolumeMounts, corev1.VolumeMount{Name: id.VolumeName(), MountPath: volumePath})
	p.main.Ports = []corev1.ContainerPort{{Name: "raft", ContainerPort: RaftPort}, {Name: "https", ContainerPort: HTTPPort}}
	if c.Spec.EtcdAPI {
		p.main.Ports = append(p.main.Ports, corev1.ContainerPort{Name: "etcd", ContainerPort: EtcdPort})
	}
	p.main.StartupProbe = probe("/livez/process", 2*time.Second, 24*time.Hour) // a node is silent while it replays a backup
	p.main.LivenessProbe = probe("/livez/process", 10*time.Second, time.Minute)
	p.main.ReadinessProbe = probe("/readyz", 2*time.Second, 6*time.Second)
	p.main.Resources = c.memberResources()
	p.Spec.Affinity, p.Spec.TopologySpreadConstraints = c.memberAffinity(role, id), c.spreadConstraints(role)
	return p.PodTemplateSpec
}

// MemberPod is the pod that a StatefulSet with this template would create.
func (c Cluster) MemberPod(template corev1.PodTemplateSpec, id Identity, name string) *corev1.Pod {
	pod := PodOf(c.Namespace, name, template)
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: id.VolumeName(), VolumeSource: claimSource(id.ClaimName(name))})
	return pod
}

// DomainOfCertificate returns the DNS domain of the members in their Secret, or "".
func (c Cluster) DomainOfCertificate(secret *corev1.Secret) string {
	if pair, _ := Credentials(secret); pair.Leaf() != nil {
		for _, name := range pair.Leaf().DNSNames {
			if domain, found := strings.CutPrefix(name, "*."+c.Name+"-peers."+c.Namespace+".svc."); found {
				return domain
			}
		}
	}
	return ""
}

// DomainOf returns the DNS domain in a member's address.
func (c Cluster) DomainOf(pod corev1.PodSpec) string {
	for _, container := range pod.Containers {
		for _, argument := range container.Args {
			if _, rest, found := strings.Cut(argument, "-peers."+c.Namespace+".svc."); found {
				domain, _, _ := strings.Cut(rest, ":")
				return domain
			}
		}
	}
	return ""
}

func (c Cluster) memberResources() corev1.ResourceRequirements {
	return ptr.Deref(c.Spec.PodTemplate.Resources, c.Limits.Fit(resources("500m", "2Gi", "2", "2Gi")))
}

// restoreKey returns the Secret with which the founders read their restored data.
func (c Cluster) restoreKey(id Identity) api.Name {
	switch {
	case id.Origin == nil || !id.IsCreating():
		return ""
	case id.Origin.Backup != nil:
		return id.Origin.Backup.KeySecretName
	default:
		return ptr.Deref(c.Spec.Encryption, api.Encryption{}).SecretName
	}
}

func probe(path string, period, patience time.Duration) *corev1.Probe {
	return &corev1.Probe{
		ProbeHandler:  corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Scheme: corev1.URISchemeHTTPS, Port: intstr.FromInt32(HTTPPort), Path: path}},
		PeriodSeconds: int32(period.Seconds()), TimeoutSeconds: 5, FailureThreshold: int32(patience / period),
	}
}

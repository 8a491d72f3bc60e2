// Package objects builds the Kubernetes objects of a cluster. The chart deploy/helm/kvstore must keep the same names and selectors.
package objects

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"reflect"
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/quota"
)

// Labels.
const (
	NameLabel      = "app.kubernetes.io/name"
	InstanceLabel  = "app.kubernetes.io/instance"
	ComponentLabel = "app.kubernetes.io/component"
	ManagerLabel   = "app.kubernetes.io/managed-by"
	RoleLabel      = api.Group + "/role"
)

// Manager is the value of ManagerLabel.
const Manager = "kvstore-operator"

// Ports.
const (
	RaftPort = 7001
	HTTPPort = 8081
	EtcdPort = 2379
)

// Cluster builds the objects of one cluster.
type Cluster struct {
	*api.KvstoreCluster
	// Of the Kubernetes cluster.
	Domain            string
	DomainProblem     string // with the operator's setting, which Domain then ignores
	IPv6              bool   // is its primary family
	OperatorNamespace string
	// Of the cluster's namespace.
	Limits       quota.Limits
	SharedClaims []string // that several hosts can attach
}

// Selector matches all objects of the cluster, or those of one component.
func (c Cluster) Selector(component string) map[string]string {
	selector := map[string]string{NameLabel: "kvstore", InstanceLabel: c.Name}
	if component != "" {
		selector[ComponentLabel] = component
	}
	return selector
}

// Kept returns the metadata of an object without an owner, which no deletion of a resource reaches.
func (c Cluster) Kept(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace: c.Namespace, Name: name, Labels: labels.Merge(c.Selector(""), labels.Set{ManagerLabel: Manager}),
		// Argo CD can take an object with InstanceLabel for a leftover of its own.
		Annotations: map[string]string{
			"argocd.argoproj.io/sync-options": "Prune=false,Delete=false", "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
		},
	}
}

// Owned returns the metadata of an object that is deleted with its owner, a resource of the operator.
func (c Cluster) Owned(owner client.Object, name string) metav1.ObjectMeta {
	metadata := c.Kept(name)
	metadata.Annotations = nil
	metadata.OwnerReferences = []metav1.OwnerReference{{
		APIVersion: api.GroupVersion.String(), Kind: Kind(owner), Name: owner.GetName(), UID: owner.GetUID(), Controller: new(true),
	}}
	return metadata
}

// Kind also works for objects whose TypeMeta is empty.
func Kind(object client.Object) string {
	return cmp.Or(object.GetObjectKind().GroupVersionKind().Kind, reflect.TypeOf(object).Elem().Name())
}

// Hash returns a short digest of values that JSON can encode.
func Hash(values ...any) string {
	sum := sha256.Sum256([]byte(JSON(values)))
	return hex.EncodeToString(sum[:5])
}

// JSON encodes a value that cannot fail to encode.
func JSON(value any) string {
	text, err := json.MarshalIndent(value, "", " ")
	if err != nil {
		panic(err)
	}
	return string(text)
}

// Host returns the DNS name of a member.
func (c Cluster) Host(pod string) string {
	return fmt.Sprintf("%s.%s-peers.%s.svc.%s", pod, c.Name, c.Namespace, c.Domain)
}

// RaftAddress returns the address at which the other members reach one.
func (c Cluster) RaftAddress(pod string) string { return fmt.Sprintf("%s:%d", c.Host(pod), RaftPort) }

// usesIPv6 is false unless something needs it, because a kernel may lack it.
func (c Cluster) usesIPv6() bool {
	service := c.Spec.Service
	return c.IPv6 || slices.Contains(service.IPFamilies, corev1.IPv6Protocol) ||
		ptr.Deref(service.IPFamilyPolicy, corev1.IPFamilyPolicySingleStack) != corev1.IPFamilyPolicySingleStack
}

// listenAddress serves IPv4 in either case.
func (c Cluster) listenAddress(port int) string {
	host := net.IPv4zero
	if c.usesIPv6() {
		host = net.IPv6zero
	}
	return (&net.TCPAddr{IP: host, Port: port}).String()
}

// URL returns the address for clients.
func (c Cluster) URL() string {
	return fmt.Sprintf("https://%s.%s.svc:%d", c.Name, c.Namespace, HTTPPort)
}

// PeerService gives the members their DNS names, also before they are ready.
func (c Cluster) PeerService() *corev1.Service {
	return &corev1.Service{ObjectMeta: c.Owned(c.KvstoreCluster, c.Name+"-peers"), Spec: corev1.ServiceSpec{
		ClusterIP: corev1.ClusterIPNone, PublishNotReadyAddresses: true, Selector: c.Selector("server"),
		Ports: []corev1.ServicePort{servicePort("raft", RaftPort), servicePort("https", HTTPPort)},
	}}
}

// ClientService selects no pods unless it is open.
func (c Cluster) ClientService(open bool) *corev1.Service {
	service := &corev1.Service{ObjectMeta: c.Owned(c.KvstoreCluster, c.Name), Spec: corev1.ServiceSpec{
		Type: c.Spec.Service.Type, Selector: c.Selector("server"), Ports: []corev1.ServicePort{servicePort("https", HTTPPort)},
		IPFamilyPolicy: c.Spec.Service.IPFamilyPolicy, IPFamilies: c.Spec.Service.IPFamilies,
	}}
	service.Annotations = c.Spec.Service.Annotations
	if !open {
		service.Spec.Selector = c.Selector("none")
	}
	if c.Spec.EtcdAPI {
		service.Spec.Ports = append(service.Spec.Ports, servicePort("etcd", EtcdPort))
	}
	return service
}

func servicePort(name string, port int32) corev1.ServicePort {
	return corev1.ServicePort{Name: name, Port: port, TargetPort: intstr.FromString(name)}
}

// Budget allows one missing voter.
func (c Cluster) Budget() *policyv1.PodDisruptionBudget {
	return &policyv1.PodDisruptionBudget{ObjectMeta: c.Owned(c.KvstoreCluster, c.Name), Spec: policyv1.PodDisruptionBudgetSpec{
		MaxUnavailable: new(intstr.FromInt32(1)), Selector: c.SelectorOf(Voter),
	}}
}

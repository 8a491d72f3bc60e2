package objects

import (
	_ "embed"
	"fmt"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/intstr"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"sigs.k8s.io/yaml"
)

// Extra is an object that only some clusters have. Its kind may not exist, and the operator may lack access to it.
type Extra struct {
	schema.GroupVersionKind
	// Nil unless the spec asks for it.
	Desired *unstructured.Unstructured
}

// Extras lists all kinds.
func (c Cluster) Extras() []Extra {
	policy := Extra{GroupVersionKind: networkingv1.SchemeGroupVersion.WithKind("NetworkPolicy")}
	prometheus := schema.GroupVersion{Group: "monitoring.coreos.com", Version: "v1"}
	monitor, rules := Extra{GroupVersionKind: prometheus.WithKind("PodMonitor")}, Extra{GroupVersionKind: prometheus.WithKind("PrometheusRule")}
	metadata := c.Owned(c.KvstoreCluster, c.Name)
	if c.Spec.NetworkPolicy != nil {
		policy.Desired = untyped(policy.GroupVersionKind, metadata, c.networkPolicy())
	}
	if c.Spec.Monitoring != nil {
		metadata.Labels = labels.Merge(c.Spec.Monitoring.Labels, metadata.Labels)
		monitor.Desired, rules.Desired = untyped(monitor.GroupVersionKind, metadata, c.podMonitor()), untyped(rules.GroupVersionKind, metadata, c.alerts())
	}
	return []Extra{policy, monitor, rules}
}

func untyped(kind schema.GroupVersionKind, metadata metav1.ObjectMeta, spec any) *unstructured.Unstructured {
	object := &unstructured.Unstructured{}
	utilruntime.Must(object.UnmarshalJSON([]byte(JSON(map[string]any{
		"apiVersion": kind.GroupVersion().String(), "kind": kind.Kind, "metadata": metadata, "spec": spec,
	}))))
	return object
}

func (c Cluster) networkPolicy() networkingv1.NetworkPolicySpec {
	ports := func(numbers ...int32) (list []networkingv1.NetworkPolicyPort) {
		for _, number := range numbers {
			list = append(list, networkingv1.NetworkPolicyPort{Port: new(intstr.FromInt32(number))})
		}
		return list
	}
	own := metav1.LabelSelector{MatchLabels: c.Selector("")}
	clients := append([]networkingv1.NetworkPolicyPeer{{PodSelector: &own}, {
		NamespaceSelector: &metav1.LabelSelector{MatchLabels: labels.Set{corev1.LabelMetadataName: c.OperatorNamespace}},
		PodSelector:       &metav1.LabelSelector{MatchLabels: labels.Set{NameLabel: Manager}},
	}}, c.Spec.NetworkPolicy.From...)
	return networkingv1.NetworkPolicySpec{
		PodSelector: own, PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress},
		Ingress: []networkingv1.NetworkPolicyIngressRule{
			{Ports: ports(RaftPort), From: []networkingv1.NetworkPolicyPeer{{PodSelector: &metav1.LabelSelector{MatchLabels: c.Selector("server")}}}},
			{Ports: ports(HTTPPort, EtcdPort, MetricsPort), From: clients},
		},
	}
}

func (c Cluster) podMonitor() Settings {
	return Settings{
		"selector": metav1.LabelSelector{MatchLabels: c.Selector("")},
		"podMetricsEndpoints": []Settings{{
			"port": "https", "scheme": "https",
			"tlsConfig": Settings{"serverName": c.Name, "ca": Settings{"configMap": Settings{"name": c.BundleName(), "key": CAKey}}},
			// The address of a pod changes with each restart.
			"relabelings": []Settings{{"sourceLabels": []string{"__meta_kubernetes_pod_name"}, "targetLabel": "instance"}},
		}, {"port": "metrics"}},
	}
}

// scripts/test-kubernetes copies it from deploy.
//
//go:embed alerts.yml
var alertRules []byte

var metricName = regexp.MustCompile(`\b(up|(kvstore|process)_\w+)\b(\{job=~"[^"]*"\})?`)

// alerts selects the series of this cluster, because those of another one must not hide a missing one.
func (c Cluster) alerts() any {
	var spec struct {
		Groups []struct {
			Name  string     `json:"name"`
			Rules []Settings `json:"rules"`
		} `json:"groups"`
	}
	utilruntime.Must(yaml.UnmarshalStrict(alertRules, &spec))
	for _, group := range spec.Groups {
		for _, rule := range group.Rules {
			own := metricName.ReplaceAllString(rule["expr"].(string), fmt.Sprintf(`${1}{job="%s/%s"}`, c.Namespace, c.Name))
			rule["expr"] = strings.ReplaceAll(own, "}{", ",")
		}
	}
	return spec
}

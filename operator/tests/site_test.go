package tests

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
	"kvstore/operator/tests/bed"
)

// site is the namespace of a test. Its methods concern the cluster with this name.
type site struct {
	*testing.T
	namespace, name string
	as              string // the user of kubectl and helm, instead of the cluster's administrator
}

func newNamespace(t *testing.T) site {
	return site{T: t, name: "kv"}.sibling(strings.ToLower(strings.TrimPrefix(t.Name(), "Test")))
}

// sibling creates another namespace, whose name ends with this suffix.
func (s site) sibling(suffix string) site {
	t := s.T
	s.namespace += suffix
	s.apply(`{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {pod-security.kubernetes.io/enforce: restricted},
  annotations: {scheduler.alpha.kubernetes.io/node-selector: %q}}}`, s.namespace, kube.AddHosts(s.namespace))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("\n" + s.kubectl("get", "kvstore,pods"))
		}
		s.kubectl("delete", "namespace", s.namespace, "--wait=false")
	})
	return s
}

func newSite(t *testing.T) site {
	t.Parallel()
	s := newNamespace(t)
	s.installOperator()
	return s
}

func (s site) installOperator() {
	s.helm("install", "operator", operatorChart, "--set=scope=namespace,installDefinitions=false,replicas=0")
	template := map[string]string{
		"": `{}`, "previous": `{}`,
		"kill": `{metadata: {annotations: {` + bed.KillAfter + `: event=Act}},
  spec: {containers: [{name: operator, args: [--leader-election=false, --namespace=` + s.namespace + `]}]}}`,
		"lag": `{spec: {containers: [{name: operator, env: [{name: KUBERNETES_SERVICE_PORT, value: "` + bed.LaggingPort + `"}]}]}}`,
	}[*fault]
	s.kubectl("patch", "deployment/operator", "-p", "spec: {replicas: 1, template: "+template+"}")
}

func (s site) withoutOperator(run func()) {
	s.kubectl("scale", "deployment/operator", "--replicas=0")
	s.until("the operator has stopped", func() bool { return len(s.pods(objects.NameLabel, "kvstore-operator")) == 0 })
	run()
	s.kubectl("scale", "deployment/operator", "--replicas=1")
}

func (s site) named(name string) site {
	s.name = name
	return s
}

func (s site) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s site) fails(err error, text string) {
	s.Helper()
	s.check(unless(err != nil && strings.Contains(err.Error(), text), "got the error %v, want %q", err, text))
}

func (s site) equal(got, want any) {
	s.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.Fatalf("got %v, want %v", got, want)
	}
}

func (s site) run(input string, command ...string) string {
	s.Helper()
	output, err := bed.Run(input, command...)
	s.check(err)
	return output
}

func (s site) kubectl(args ...string) string {
	s.Helper()
	return s.run("", append([]string{"kubectl", "-n", s.namespace, "--as=" + s.as}, args...)...)
}

func (s site) helm(args ...string) string {
	s.Helper()
	return s.run("", append([]string{"helm", "-n", s.namespace, "--kube-as-user=" + s.as}, args...)...)
}

func (s site) apply(format string, args ...any) {
	s.Helper()
	s.run("---\n"+fmt.Sprintf(format, args...), "kubectl", "-n", s.namespace, "--as="+s.as, "apply", "-f", "-")
}

func manifest(kind, name, spec string) string {
	return fmt.Sprintf("{apiVersion: kvstore.internal/v1alpha1, kind: Kvstore%s, metadata: {name: %s}, spec: {%s}}", kind, name, spec)
}

// create returns when the cluster is healthy. Like the other specs, this one is YAML without its outer braces.
func (s site) create(spec string) {
	s.Helper()
	s.declare(spec)
	s.healthy()
}

func (s site) declare(spec string) {
	s.apply("%s", manifest("Cluster", s.name, "image: '"+image+"', "+spec))
}

func (s site) attach(kind, name, spec string) {
	s.apply("%s", manifest(kind, name, "cluster: "+s.name+", "+spec))
}

func (s site) patch(spec string) {
	s.Helper()
	s.kubectl("patch", "kvc", s.name, "--type=merge", "-p", "spec: {"+spec+"}")
}

func (s site) change(spec string) {
	s.Helper()
	s.patch(spec)
	s.healthy()
}

// get returns the zero value if the object does not exist.
func get[T any](s site, name string) *T {
	object := new(T)
	s.check(client.IgnoreNotFound(kube.Get(ctx, client.ObjectKey{Namespace: s.namespace, Name: name}, any(object).(client.Object))))
	return object
}

func (s site) status() *api.ClusterStatus  { return &get[api.KvstoreCluster](s, s.name).Status }
func (s site) pod(name string) *corev1.Pod { return get[corev1.Pod](s, name) }

func (s site) pods(label, value string) []corev1.Pod {
	var pods corev1.PodList
	s.check(kube.List(ctx, &pods, client.InNamespace(s.namespace), client.MatchingLabels{label: value}))
	return pods.Items
}

// incarnations changes whenever a member restarts.
func (s site) incarnations() (all []any) {
	for _, pod := range s.pods(objects.ComponentLabel, "server") {
		if pod.Labels[objects.InstanceLabel] == s.name {
			all = append(all, pod.Name, pod.UID, pod.Status.ContainerStatuses[0].RestartCount)
		}
	}
	return all
}

// claims returns the UIDs of those that are not being deleted.
func (s site) claims() map[string]types.UID {
	var claims corev1.PersistentVolumeClaimList
	s.check(kube.List(ctx, &claims, client.InNamespace(s.namespace)))
	uids := map[string]types.UID{}
	for _, claim := range claims.Items {
		if claim.DeletionTimestamp == nil {
			uids[claim.Name] = claim.UID
		}
	}
	return uids
}

func (s site) claimNames() []string { return slices.Sorted(maps.Keys(s.claims())) }

func (s site) volume(claim string) string {
	return kube.VolumePath(get[corev1.PersistentVolumeClaim](s, claim))
}

func (s site) member(name string) api.MemberStatus {
	for _, member := range s.status().Members {
		if member.Name == name {
			return member
		}
	}
	return api.MemberStatus{}
}

func (s site) eventually(try func() error) {
	s.Helper()
	for deadline := time.Now().Add(*patience); ; time.Sleep(500 * time.Millisecond) {
		if err := try(); err == nil {
			return
		} else if time.Now().After(deadline) {
			s.Fatal(err)
		}
	}
}

func unless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func (s site) until(what string, holds func() bool) {
	s.Helper()
	s.eventually(func() error { return unless(holds(), "waited in vain until %s", what) })
}

// reaches waits until "REASON: MESSAGE" of a condition matches the pattern.
func reaches[T any](s site, name, condition, pattern string) {
	s.Helper()
	s.eventually(func() error {
		object := any(get[T](s, name))
		found := object.(interface{ Conditions() *api.Conditioned }).Conditions().Get(condition)
		text := found.Reason + ": " + found.Message
		return unless(found.ObservedGeneration == object.(client.Object).GetGeneration() && regexp.MustCompile(pattern).MatchString(text),
			"%s of %s is %q, want %q", condition, name, text, pattern)
	})
}

func (s site) reports(condition, pattern string) {
	s.Helper()
	reaches[api.KvstoreCluster](s, s.name, condition, pattern)
}

func (s site) readyPods() (count int32) {
	for _, pod := range s.pods(objects.InstanceLabel, s.name) {
		if ready, _ := objects.ReadySince(&pod); ready && pod.DeletionTimestamp == nil && pod.Labels[objects.RoleLabel] != "" {
			count++
		}
	}
	return count
}

func (s site) healthy() {
	s.Helper()
	s.eventually(func() error {
		cluster := get[api.KvstoreCluster](s, s.name)
		status, size := cluster.Status, cluster.Spec.Members+cluster.Spec.Learners
		return unless(status.State == "Healthy" && status.ObservedGeneration == cluster.Generation && len(status.Members) == int(size) &&
			s.readyPods() == size, "%s is %s: %s %s %+v", s.name, status.State, status.Get(api.Progressing).Message, status.Get(api.ActionNeeded).Message, status.Members)
	})
}

// replaced runs a fault, and waits until the member has a new id.
func (s site) replaced(name string, fault func()) {
	s.Helper()
	old := s.member(name).ID
	fault()
	s.until(name+" has a new id", func() bool { return !slices.Contains([]string{old, ""}, s.member(name).ID) })
	s.healthy()
}

func (s site) loseVolumes(pods ...string) {
	for _, pod := range pods {
		s.kubectl("delete", "--wait=false", "pvc", s.pod(pod).Spec.Volumes[0].PersistentVolumeClaim.ClaimName)
	}
	s.kubectl(append([]string{"delete", "pod"}, pods...)...)
}

// loseHost returns the function that brings it back.
func (s site) loseHost(pod string) func() {
	host := s.pod(pod).Spec.NodeName
	kube.SetHostLost(host, true)
	s.until(pod+" is missed", func() bool { return s.member(pod).Problem != "" })
	return func() { kube.SetHostLost(host, false) }
}

func (s site) createKey(name string) {
	s.kubectl("create", "secret", "generic", name, "--from-literal=key="+s.run("", "openssl", "rand", "-base64", "32"))
}

func (s site) createClaim(name string) {
	s.apply(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`, name)
}

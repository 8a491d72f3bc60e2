// Goal: a team can run the operator with the tools and under the rules of a shared platform.
// Method: Helm and server-side apply, as a namespace's administrator.
package tests

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
	"kvstore/operator/tests/bed"
)

func TestServerSideApply(t *testing.T) {
	s := newSite(t)
	file := "---\n" + manifest("Cluster", "kv", "image: '"+image+"', members: 1, deletionPolicy: Delete, podTemplate: {resources: {limits: {cpu: 1}}}")
	for range 2 {
		s.run(file, "kubectl", "-n", s.namespace, "apply", "--server-side", "-f", "-")
		s.healthy()
	}
	s.equal(get[api.KvstoreCluster](s, "kv").Generation, 1)
	s.startLoad().verifySoon()
}

const arbitraryUser = "{runAsUser: 1000650000}"

// newTenant returns a namespace with limits, whose administrator has installed an operator.
func newTenant(t *testing.T) site {
	t.Parallel()
	s := newNamespace(t)
	s.setQuota("pods: 9, requests.cpu: 4, limits.cpu: 12, requests.memory: 8Gi, limits.memory: 10Gi, requests.storage: 20Gi")
	s.apply(`{apiVersion: v1, kind: LimitRange, metadata: {name: team}, spec: {limits: [
  {type: Container, max: {memory: 1Gi}, min: {cpu: 20m}, default: {cpu: 200m}, defaultRequest: {cpu: 50m}, maxLimitRequestRatio: {memory: 6}}]}}`)
	s.kubectl("create", "rolebinding", "owner", "--clusterrole=admin", "--user=owner")
	s.as = "owner"
	s.helm("install", "operator", operatorChart, "--wait", "--set=scope=namespace,installDefinitions=false,access.certManager=false",
		"--set-json=securityContext="+strings.Replace(arbitraryUser, "runAsUser", `"runAsUser"`, 1))
	return s
}

func tenantFiles(spec string) string {
	return "---\n" + manifest("Cluster", "kv", "deletionPolicy: Delete, storage: {size: 2Gi}, podTemplate: {securityContext: "+arbitraryUser+
		", topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}]}, "+spec) +
		"\n---\n" + manifest("Backup", "kv", "cluster: kv, to: {claimName: backups}, claimSize: 1Gi") +
		"\n---\n" + manifest("Keyspace", "events", "cluster: kv, bytesMax: 1000000")
}

// versions changes with the spec of any object, and with any restart of a member.
func (s site) versions() string {
	return fmt.Sprint(s.incarnations(), s.kubectl("get", "kvc,kvb,kvk,sts,deployment,cronjob,pdb", "-o=jsonpath={.items[*].metadata.generation}"),
		s.kubectl("get", "service,secret,configmap,pvc", "-l", objects.InstanceLabel+"=kv", "-o=jsonpath={.items[*].metadata.resourceVersion}"))
}

// live leads a cluster from its creation to its deletion. apply must return only when all resources are ready.
func (s site) live(apply func(files string), remove func()) {
	spec := "image: '" + image + "'"
	apply(tenantFiles(spec))
	s.equal(s.status().Current, "3/3")
	s.equal(get[api.KvstoreBackup](s, "kv").Status.Is(api.Current), true)
	s.equal(*s.pod("kv-0").Spec.SecurityContext.RunAsUser, 1000650000)
	load := s.startLoad()
	s.put("/keyspaces/events/kv/kept")
	before := s.versions()
	apply(tenantFiles(spec))
	time.Sleep(12 * time.Second) // a pass of each controller
	s.equal(s.versions(), before)

	spec = "image: '" + nextImage + "', learners: 1"
	apply(tenantFiles(spec))
	s.equal(s.status().Current, "4/4")
	s.equal(s.member("kv-0").Image, nextImage)
	apply(tenantFiles(spec + ", stopped: true"))
	s.equal(s.readyPods(), 0)
	apply(tenantFiles(spec))
	load.verify()

	s.awaitBackup("kv")
	s.attach("Restore", "rescue", "from: {backup: {claimName: backups}}, confirm: "+s.status().ClusterID)
	s.restoreReports("rescue", "^Complete")
	s.healthy()
	load.verifyStored()
	s.call("GET", "/keyspaces/events/kv/kept", "", nil)
	remove()
	s.equal(slices.ContainsFunc(s.claimNames(), func(name string) bool { return strings.HasPrefix(name, "data1-") }), false)
}

func TestLifeByApply(t *testing.T) {
	s := newTenant(t)
	s.live(func(files string) {
		s.run(files, "kubectl", "-n", s.namespace, "--as="+s.as, "apply", "--server-side", "-f", "-")
		for _, name := range []string{"kvc/kv", "kvb/kv", "kvk/events"} {
			s.kubectl("wait", name, "--for=condition=Ready", "--timeout="+patience.String())
		}
	}, func() { s.kubectl("delete", "kvc/kv", "kvb/kv", "kvk/events") })
}

// newChart returns the folder of a chart with these lines in its Chart.yaml.
func (s site) newChart(lines string) string {
	dir := s.TempDir()
	s.check(os.Mkdir(dir+"/templates", 0o755))
	s.check(os.WriteFile(dir+"/Chart.yaml", []byte("apiVersion: v2\nname: app\nversion: 1.0.0\n"+lines), 0o644))
	return dir
}

func TestLifeByHelm(t *testing.T) {
	s := newTenant(t)
	chart := s.newChart("")
	upgrade := func(files string, timeout time.Duration) error {
		s.check(os.WriteFile(chart+"/templates/all.yaml", []byte(files), 0o644))
		_, err := bed.Run("", "helm", "-n", s.namespace, "--kube-as-user="+s.as, "upgrade", "--install", "app", chart, "--wait", "--timeout="+timeout.String())
		return err
	}
	s.fails(upgrade(tenantFiles("image: localhost/missing"), 15*time.Second), "not ready")
	s.live(func(files string) { s.check(upgrade(files, *patience)) }, func() { s.helm("uninstall", "app", "--wait") })
}

func TestChartsAsDependencies(t *testing.T) {
	t.Parallel()
	s := newNamespace(t)
	s.imitateCertManager()
	chart := s.newChart("dependencies: [{name: kvstore, version: '*', condition: kvstore.enabled}, {name: kvstore-operator, version: '*', condition: kvstore-operator.enabled}]")
	s.check(os.Mkdir(chart+"/charts", 0o755))
	s.run("", "cp", "-r", plainChart, operatorChart, chart+"/charts")
	s.check(os.WriteFile(chart+"/values.yaml", fmt.Appendf(nil, `
kvstore: {enabled: true, fullnameOverride: kv, tls: {issuerRef: {name: ca}}, alerts: {enabled: true}, ipv6: %t,
  podAnnotations: {team: a}, priorityClassName: system-cluster-critical, securityContext: %s,
  topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule}]}
kvstore-operator: {enabled: true, scope: namespace, installDefinitions: false}`, *ipv6, arbitraryUser), 0o644))
	s.helm("install", "app", chart, "--wait")
	s.equal(strings.Contains(s.helm("get", "manifest", "app"), "ClusterRole"), false)
	pod := s.pod("kv-0")
	s.equal([]any{pod.Annotations["team"], pod.Spec.PriorityClassName, *pod.Spec.SecurityContext.FSGroup}, "[a system-cluster-critical 1000650000]")
	s.startLoad().verifySoon()
}

func TestWatchedNamespaces(t *testing.T) {
	t.Parallel()
	s := newNamespace(t)
	first, second, other := s.sibling("first"), s.sibling("second"), s.sibling("other")
	s.helm("install", "operator", operatorChart, "--set=installDefinitions=false,access.monitoring=true,namespaces={"+first.namespace+","+second.namespace+"}")
	other.declare("members: 1")
	second.declare("members: 1")
	first.create("members: 1, monitoring: {labels: {release: prometheus}}, networkPolicy: {from: [{podSelector: {matchLabels: {app: web}}}]}")
	second.healthy()
	s.equal(other.status().ObservedGeneration, -1)

	load := first.startLoad()
	first.kubectl("scale", "kvc/kv", "--replicas=3")
	first.healthy()
	s.equal(first.kubectl("get", "kvc/kv", "--subresource=scale", "-o=jsonpath={.status.replicas}"), 3)
	extras := func() string { return first.kubectl("get", "networkpolicy,podmonitor,prometheusrule", "-o=yaml") }
	for _, text := range []string{"app: web", "kubernetes.io/metadata.name: " + s.namespace, "release: prometheus", "name: kv-ca", `up{job="` + first.namespace + `/kv"`} {
		s.check(unless(strings.Contains(extras(), text), "no %s in %s", text, extras()))
	}
	first.run("", "curl", "--fail", "--silent", "--insecure", "https://"+hostPort(first.pod("kv-0").Status.PodIP)+"/metrics")
	first.change("monitoring: null, networkPolicy: null")
	s.equal(strings.Contains(extras(), "items: []"), true)
	load.verify()
}

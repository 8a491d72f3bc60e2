// Goal: every change, by hand or in the spec, takes effect, is repaired or is named in the status.
// Method: the mistakes of a running installation, under a writer and a watcher.
package tests

import (
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
	"kvstore/operator/tests/bed"
)

func (s site) onHosts(count int) string {
	var hosts []string
	for n := range count {
		hosts = append(hosts, fmt.Sprint(s.namespace, "-", n))
	}
	return "podTemplate: {affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [" +
		"{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [" + strings.Join(hosts, ",") + "]}]}]}}}}"
}

func TestNodeAffinity(t *testing.T) {
	s := newSite(t)
	s.declare(s.onHosts(2))
	s.reports(api.Progressing, "didn't match pod anti-affinity")
	s.change(s.onHosts(3))
	hosts := map[string]bool{}
	for _, pod := range s.pods(objects.ComponentLabel, "server") {
		hosts[pod.Spec.NodeName] = true
	}
	s.equal(len(hosts), 3)
	s.startLoad().verifySoon()
}

func TestChangesByHand(t *testing.T) {
	s := newSite(t)
	s.attach("Backup", "kv", "to: {claimName: backups}, claimSize: 1Gi")
	s.create("")
	load, before := s.startLoad(), s.incarnations()
	s.awaitBackup("kv")
	changes := [][2]string{
		{"deployment/kv-backup", "spec: {replicas: 0}"},
		{"cronjob/kv-verify", "spec: {suspend: true}"},
		{"pdb/kv", "spec: {maxUnavailable: 3}"},
		{"service/kv", "spec: {selector: {track: canary}}"},
		{"service/kv-peers", "spec: {publishNotReadyAddresses: false}"},
		{"configmap/kv-ca", "metadata: {labels: null}\ndata: {ca.crt: gone}"},
		{"statefulset/kv", "spec: {template: {spec: {nodeSelector: {disk: none}}}, persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}}"},
	}
	shape := func(name string) string {
		return s.kubectl("get", name, "-o=jsonpath={.spec} {.data} {.metadata.labels}")
	}
	for _, change := range changes {
		original := shape(change[0])
		s.kubectl("patch", change[0], "--type=merge", "-p", change[1])
		s.until(change[0]+" is repaired", func() bool { return shape(change[0]) == original })
	}
	s.healthy()
	s.awaitBackup("kv")
	s.equal(s.incarnations(), before)
	load.verify()
}

func TestRolloutRestart(t *testing.T) {
	s := newSite(t)
	s.create("")
	load, before := s.startLoad(), s.pods(objects.ComponentLabel, "server")
	s.kubectl("rollout", "restart", "statefulset/kv")
	for _, old := range before {
		s.until(old.Name+" has restarted", func() bool { return s.pod(old.Name).UID != old.UID })
	}
	s.healthy()
	load.verify()
}

func TestSharedBackupClaim(t *testing.T) {
	s := newSite(t)
	s.apply(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups}, spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}}`)
	s.create("")
	s.attach("Backup", "kv", "to: {claimName: backups}")
	load := s.startLoad()
	s.awaitBackup("kv")
	agent := s.pods(objects.ComponentLabel, "backup")[0]
	kube.SetHostLost(agent.Spec.NodeName, true)
	s.kubectl("delete", "pod", agent.Name, "--wait=false") // as the node controller does; it never ends
	s.awaitBackup("kv")
	s.attach("Restore", "rescue", "from: {backup: {claimName: backups}}")
	s.restoreReports("rescue", "NeedsConfirm")
	kube.SetHostLost(agent.Spec.NodeName, false)
	s.healthy()
	load.verify()
}

func TestClusterDomain(t *testing.T) {
	s := newSite(t)
	setDomain := func(domain string) {
		s.kubectl("patch", "deployment/operator", "--type=json", "-p",
			`[{op: add, path: /spec/template/spec/containers/0/args/-, value: --cluster-domain=`+domain+`}]`)
		s.kubectl("rollout", "status", "deployment/operator")
	}
	setDomain("cluster.lokal")
	s.declare("")
	s.reports(api.ActionNeeded, "^WrongClusterDomain.*cluster.lokal.*clusterDomain to cluster.local")
	setDomain("cluster.local")
	s.healthy()
	load, before := s.startLoad(), s.incarnations()
	setDomain("cluster.lokal")
	s.reports(api.ActionNeeded, "^WrongClusterDomain")
	s.reports(api.Redundant, "^Current")
	setDomain("cluster.local")
	s.healthy()
	s.equal(s.incarnations(), before)
	load.verify()
}

func TestIgnoredRestoreFrom(t *testing.T) {
	s := newSite(t)
	s.create("members: 1")
	load := s.startLoad()
	s.kubectl("delete", "kvc", "kv")
	s.declare("members: 1, restoreFrom: {claimName: backups}")
	s.reports(api.ActionNeeded, "^RestoreIgnored")
	s.change("restoreFrom: null")
	load.verify()
}

func TestMistypedSize(t *testing.T) {
	s := newSite(t)
	s.declare("members: 1, storage: {size: 100Ti, className: growing}")
	s.until("the claim exists", func() bool { return len(s.claims()) == 1 })
	s.change("storage: {size: 1Gi}")
	load, before := s.startLoad(), s.incarnations()
	s.patch("storage: {size: 100Ti}")
	s.reports(api.Progressing, "waiting for the storage driver")
	s.change("storage: {size: 2Gi}")
	s.equal(get[corev1.PersistentVolumeClaim](s, "data-kv-0").Status.Capacity.Storage(), "2Gi")
	_, err := bed.Run("", "kubectl", "-n", s.namespace, "patch", "kvc/kv", "--type=merge", "-p", "spec: {storage: {size: 1Gi}}")
	s.fails(err, "cannot shrink")
	s.equal(s.incarnations(), before)
	load.verify()
}

func TestDeletionWhilePaused(t *testing.T) {
	s := newSite(t)
	s.create("members: 1, deletionPolicy: Delete")
	load, claims := s.startLoad(), s.claims()
	s.patch("paused: true")
	s.kubectl("delete", "kvc", "kv", "--timeout=1m")
	s.create("members: 1")
	s.equal(s.claims(), claims)
	load.verify()
}

func TestSidecars(t *testing.T) {
	s := newSite(t)
	s.attach("Backup", "kv", "to: {claimName: backups}, claimSize: 1Gi")
	s.declare("members: 1, config: {history.keep_ms: soon}, podTemplate: {annotations: {" + bed.Sidecar + ": proxy}}")
	s.reports(api.ActionNeeded, "ConfigRejected.*soon")
	s.until("the Job has its log", func() bool {
		return s.kubectl("get", "jobs", `-o=jsonpath={.items[*].metadata.annotations.kvstore\.internal/log}`) != ""
	})
	s.change("config: null")
	load := s.startLoad()
	s.awaitBackup("kv")
	s.kubectl("create", "job", "now", "--from=cronjob/kv-verify")
	s.kubectl("wait", "job/now", "--for=condition=Complete", "--timeout=2m")
	s.until("only the member and the agent run", func() bool { return len(s.pods(objects.InstanceLabel, "kv")) == 2 })
	reaches[api.KvstoreBackup](s, "kv", api.Verified, "^Verified")
	s.equal(get[batchv1.Job](s, "now").Status.Failed, 0)
	load.verify()
}

func TestStop(t *testing.T) {
	s := newSite(t)
	s.attach("Backup", "kv", "to: {claimName: backups}, claimSize: 1Gi")
	s.create("learners: 1")
	load, claims := s.startLoad(), s.claims()
	s.awaitBackup("kv")
	claims["backups"] = s.claims()["backups"]
	s.patch("stopped: true")
	s.reports(api.Ready, "^Stopped")
	s.kubectl("wait", "kvc/kv", "kvb/kv", "--for=condition=Ready")
	s.equal(len(s.pods(objects.ComponentLabel, "server")), 0)
	s.equal(*get[appsv1.Deployment](s, "kv-backup").Spec.Replicas, 0)
	s.attach("Restore", "later", "from: {backup: {claimName: backups}}")
	s.restoreReports("later", "^Stopped")
	s.patch("stopped: false, image: localhost/missing")
	s.awaitBackup("kv")
	s.change("image: " + nextImage)
	s.restoreReports("later", "^NeedsConfirm")
	s.awaitBackup("kv")
	s.equal(s.claims(), claims)
	s.equal(s.kubectl("get", "events", "--field-selector=reason=QuorumLost", "-o=name"), "")
	load.verify()
}

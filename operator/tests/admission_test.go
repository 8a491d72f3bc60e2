// Goal: the operator stops nothing before Kubernetes has accepted what follows, and it touches nothing that belongs to others.
// Method: quotas, misspelt names and leftovers in a namespace, under a writer and a watcher.
package tests

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
	"kvstore/operator/tests/bed"
)

func (s site) setQuota(hard string) {
	s.apply(`{apiVersion: v1, kind: ResourceQuota, metadata: {name: team}, spec: {hard: {%s}}}`, hard)
	s.until("the quota applies", func() bool {
		quota := get[corev1.ResourceQuota](s, "team")
		return objects.JSON(quota.Spec.Hard) == objects.JSON(quota.Status.Hard)
	})
}

func TestRefusedPod(t *testing.T) {
	s := newSite(t)
	s.create("members: 1")
	load, before := s.startLoad(), s.incarnations()
	s.patch("podTemplate: {priorityClassName: hihg}")
	s.reports(api.ActionNeeded, "^Refused.*no PriorityClass with name hihg")
	s.patch("podTemplate: {priorityClassName: null, nodeSelector: {disk: sdd}}")
	s.reports(api.Ready, "has no host")
	s.patch("podTemplate: {nodeSelector: null, topologySpreadConstraints: [{maxSkew: 1, topologyKey: zoen, whenUnsatisfiable: DoNotSchedule}]}")
	s.reports(api.Ready, "topology spread constraints")
	s.apply(`{apiVersion: v1, kind: ResourceQuota, metadata: {name: cheap}, spec: {hard: {pods: 0}, scopes: [BestEffort]}}`)
	s.until("the quota applies", func() bool { return len(get[corev1.ResourceQuota](s, "cheap").Status.Hard) > 0 })
	s.patch("podTemplate: {topologySpreadConstraints: null, resources: {}}")
	s.reports(api.ActionNeeded, "^Refused.*exceeded quota: cheap")
	s.change("podTemplate: null")
	s.equal(s.incarnations(), before)

	s.setQuota("pods: 0")
	s.kubectl("delete", "pod", "kv-0")
	s.reports(api.Available, "QuorumLost")
	s.reports(api.ActionNeeded, "^Refused: kv-0 cannot start.*exceeded quota: team")
	s.kubectl("delete", "quota", "team")
	s.healthy()
	load.verify()
}

func TestRefusedRestore(t *testing.T) {
	s := newSite(t)
	s.attach("Backup", "kv", "to: {claimName: backups}, claimSize: 1Gi")
	s.create("")
	load, before := s.startLoad(), s.incarnations()
	s.awaitBackup("kv")
	s.setQuota("requests.storage: 55Gi") // for two more claims
	s.attach("Restore", "rescue", "from: {backup: {claimName: backups}}, confirm: "+s.status().ClusterID)
	s.reports(api.ActionNeeded, "^Refused.*exceeded quota: team.*requests.storage=30Gi")
	s.restoreReports("rescue", "exceeded quota")
	s.equal(s.incarnations(), before)
	load.verify()
	s.awaitBackup("kv")
	s.setQuota("requests.storage: 61Gi")
	s.restoreReports("rescue", "^Complete")
	s.healthy()
	load.verifyStored()
}

func TestFullQuota(t *testing.T) {
	s := newSite(t)
	s.create("")
	s.setQuota("pods: 4, requests.memory: 6244Mi, requests.storage: 30Gi") // with the operator
	load := s.startLoad()
	s.change("podTemplate: {labels: {team: a}}") // each pod takes the place of its predecessor
	before := s.incarnations()
	s.patch("podTemplate: {resources: {requests: {memory: 3Gi}}}")
	s.reports(api.ActionNeeded, "^Refused.*exceeded quota: team.*requests.memory=1Gi")
	s.patch("members: 5, podTemplate: {resources: null}")
	s.reports(api.ActionNeeded, "^Refused: kv-3 is not started.*exceeded quota")
	s.change("members: 3")
	s.equal(s.incarnations(), before)
	s.replaced("kv-1", func() { s.patch(fmt.Sprintf("replaceMembers: [%q]", s.member("kv-1").ID)) })
	load.verify()
}

func TestQuotaOnCPU(t *testing.T) {
	t.Parallel()
	s := newNamespace(t)
	s.setQuota("requests.cpu: 2, limits.cpu: 8")
	s.installOperator()
	s.attach("Backup", "kv", "to: {claimName: backups}, claimSize: 1Gi")
	s.create("members: 1")
	load := s.startLoad()
	s.awaitBackup("kv")
	s.kubectl("create", "job", "now", "--from=cronjob/kv-verify")
	reaches[api.KvstoreBackup](s, "kv", api.Verified, "^Verified")
	load.verify()
}

// leaveClaim creates a claim with the files of etcd, and returns their folder.
func (s site) leaveClaim(name string, host int) string {
	s.apply(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s, labels: {app.kubernetes.io/name: etcd},
  annotations: {volume.kubernetes.io/selected-node: %s-%d}}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}}`, name, s.namespace, host)
	s.until(name+" is bound", func() bool { return get[corev1.PersistentVolumeClaim](s, name).Status.Phase == corev1.ClaimBound })
	s.check(os.MkdirAll(s.volume(name)+"/member/wal", 0o755))
	return s.volume(name)
}

func TestForeignClaims(t *testing.T) {
	s := newSite(t)
	first, second := s.leaveClaim("data-kv-0", 0), s.leaveClaim("data-kv-1", 1)
	isUntouched := func(folder string) {
		s.Helper()
		time.Sleep(3 * time.Second)
		s.equal(bed.Must(filepath.Glob(folder+"/*")), []string{folder + "/member"})
	}
	s.declare("members: 1")
	s.reports(api.ActionNeeded, "^ForeignCluster.*data-kv-0")
	isUntouched(first)
	_, err := bed.Run("", "helm", "install", "-n", s.namespace, "kv", plainChart, "--dry-run=server")
	s.fails(err, `data-kv-0 belongs to "etcd"`)
	s.kubectl("annotate", "pvc", "data-kv-0", "kvstore.internal/adopt=kv")
	s.healthy()
	load := s.startLoad()
	s.patch("members: 3")
	s.reports(api.ActionNeeded, "^ForeignCluster.*data-kv-1")
	isUntouched(second)
	s.kubectl("delete", "pvc", "data-kv-1")
	s.healthy()
	s.kubectl("label", "pvc", "data-kv-2", objects.InstanceLabel+"-")
	s.change("image: " + nextImage)
	load.verify()

	s.apply(`{apiVersion: v1, kind: Service, metadata: {name: other}, spec: {ports: [{port: 1}]}}`)
	s.named("other").declare("members: 1")
	s.named("other").reports(api.ActionNeeded, "^ForeignCluster: the Service other")
}

func (s site) backupFiles(claim string) []string {
	return bed.Must(filepath.Glob(s.volume(claim) + "/kvstore/*/*.snapshot"))
}

func TestBackupsOnOneClaim(t *testing.T) {
	s := newSite(t)
	s.attach("Backup", "archive", "to: {claimName: backups}, claimSize: 1Gi")
	s.create("members: 1")
	load := s.startLoad()
	s.awaitBackup("archive")
	archived := s.backupFiles("backups")[0]
	s.attach("Backup", "recent", "to: {claimName: backups}, keep: last=1")
	s.awaitBackup("recent")
	s.equal(slices.Contains(s.backupFiles("backups"), archived), true)
	reaches[api.KvstoreBackup](s, "recent", api.Current, "shares its files with archive")

	s.kubectl("delete", "kvb", "archive")
	s.until("recent has taken another base", func() bool { return len(s.backupFiles("backups")) > 2 })
	s.awaitBackup("recent")
	s.equal(slices.Contains(s.backupFiles("backups"), archived), true)
	s.attach("Backup", "recent", "to: {claimName: backups}, keep: last=1, replaces: archive")
	s.until("the files of archive are pruned", func() bool { return !slices.Contains(s.backupFiles("backups"), archived) })
	load.verify()
}

package tests

import (
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
	"kvstore/operator/tests/bed"
)

func (s site) confirm(restore, id string) {
	s.kubectl("patch", "kvr", restore, "--type=merge", "-p", "spec: {confirm: "+id+"}")
}

func (s site) restoreReports(restore, pattern string) {
	s.Helper()
	reaches[api.KvstoreRestore](s, restore, api.Complete, pattern)
}

// awaitBackup returns a time at which the backup has all earlier writes.
func (s site) awaitBackup(name string) time.Time {
	s.Helper()
	moment := time.Now().Truncate(time.Second).Add(2 * time.Second)
	reaches[api.KvstoreBackup](s, name, api.Current, "^Current")
	s.until("the backup has all writes", func() bool {
		status := get[api.KvstoreBackup](s, name).Status
		return status.Is(api.Current) && status.Newest.After(moment)
	})
	return moment
}

func TestRestoreFromSurvivor(t *testing.T) {
	s := newSite(t)
	s.createKey("master")
	s.create("encryption: {secretName: master}")
	load, id, survivor := s.startLoad(), s.status().ClusterID, s.status().Leader
	s.attach("Restore", "early", "from: {survivors: true}, confirm: "+id)
	s.restoreReports("early", "Failed.*has a quorum")

	others := slices.DeleteFunc([]string{"kv-0", "kv-1", "kv-2"}, func(pod string) bool { return pod == survivor })
	back := s.loseHost(others[0])
	s.loseVolumes(others[1])
	s.reports(api.ActionNeeded, "QuorumLost")
	claims, before := s.claims(), s.incarnations()
	s.attach("Restore", "blind", "from: {survivors: true}, confirm: "+id)
	s.restoreReports("blind", "Failed.*before the plan")
	s.attach("Restore", "rescue", "from: {survivors: true}")
	s.restoreReports("rescue", "NeedsConfirm.*"+id)
	s.equal(get[api.KvstoreRestore](s, "rescue").Status.Source, survivor)
	s.confirm("rescue", "kv")
	s.restoreReports("rescue", "WrongConfirm")
	s.equal(s.claims(), claims)
	s.equal(s.incarnations(), before)

	s.confirm("rescue", id)
	s.restoreReports("rescue", "waiting until "+others[0]+" has stopped")
	s.until("the survivor has stopped", func() bool { return s.pod(survivor).UID == "" })
	load.stop()
	digest := func() string {
		return s.run("", "sh", "-c", `tar -cC "$0" --sort=name . | cksum`, s.volume("data-"+survivor))
	}
	untouched := digest()
	back()
	s.restoreReports("rescue", "^Complete")
	s.healthy()
	load.verifyStored()
	s.equal(digest(), untouched)
	s.equal(len(s.claims()), 6)
	_, err := bed.Run("", "kubectl", "-n", s.namespace, "patch", "kvr/rescue", "--type=merge", "-p", "spec: {confirm: again}")
	s.equal(strings.Contains(fmt.Sprint(err), "is complete"), true)

	// An old member returns on a volume of the new cluster.
	load = s.startLoad()
	back = s.loseHost(survivor)
	s.run("", "sh", "-c", `mv "$1/data" "$1/new" && cp -a "$0/data" "$1"`, s.volume("data-"+survivor), s.volume("data1-"+survivor))
	back()
	s.reports(api.ActionNeeded, "ForeignCluster.*"+id)
	s.run("", "sh", "-c", `mv "$0/data" "$0/old" && mv "$0/new" "$0/data"`, s.volume("data1-"+survivor))
	s.check(kube.Process(s.pod(survivor)).Kill())
	s.healthy()
	load.verify()
}

func TestRestoreToMoment(t *testing.T) {
	s := newSite(t)
	s.createKey("backup")
	s.attach("Backup", "kv", "to: {claimName: backups}, claimSize: 1Gi, keySecretName: backup")
	s.create("")
	load, id := s.startLoad(), s.status().ClusterID
	s.awaitBackup("kv")
	s.attach("Restore", "ancient", "from: {backup: {claimName: backups, until: '2001-01-01T00:00:00Z'}}, confirm: "+id)
	s.restoreReports("ancient", "^Failed: cannot restore.*spans")
	before := s.incarnations()
	s.attach("Restore", "keyless", "from: {backup: {claimName: backups}}, confirm: "+id)
	s.restoreReports("keyless", "Failed.*encrypted")
	s.healthy()
	s.equal(s.incarnations(), before)
	load.verify()

	moment := s.awaitBackup("kv")
	last := s.put("/kv/mistake")
	s.awaitBackup("kv")
	s.loseVolumes("kv-0", "kv-1", "kv-2")
	s.reports(api.ActionNeeded, "QuorumLost")
	s.equal(s.readyPods(), 0)
	s.attach("Restore", "keyless-too", "from: {backup: {claimName: backups}}, confirm: "+id)
	s.restoreReports("keyless-too", "Failed.*encrypted")
	s.attach("Restore", "moment", fmt.Sprintf("from: {backup: {claimName: backups, keySecretName: backup, until: %q}}", moment.Format(time.RFC3339)))
	s.restoreReports("moment", "NeedsConfirm")
	s.confirm("moment", id)
	s.restoreReports("moment", "^Complete")
	s.healthy()
	load.verifyStored()
	s.equal(s.keys()["mistake"], 0)
	s.equal(s.put("/kv/later") > last, true)
	s.until("the backup follows the new cluster", func() bool { return get[api.KvstoreBackup](s, "kv").Status.ClusterID != id })
	s.awaitBackup("kv")
}

func TestConsentEndsWithTheOutage(t *testing.T) {
	s := newSite(t)
	s.create("members: 1")
	back := s.loseHost("kv-0")
	s.attach("Restore", "stuck", "from: {backup: {claimName: missing}}, confirm: "+s.status().ClusterID)
	s.restoreReports("stuck", "Waiting.*listing")
	back()
	s.restoreReports("stuck", "Failed.*has a quorum")
}

// startS3 creates the Secret "s3" for the remote "s3".
func (s site) startS3(folder string) *os.Process {
	server := exec.Command("/usr/bin/python3", "-Buc",
		"import pathlib, s3, signal, sys; print(s3.Store(pathlib.Path(sys.argv[1]), sys.argv[2]).server_port); signal.pause()", folder, bed.Gateway)
	server.Dir = "tests/backup"
	output, port := bed.Must(server.StdoutPipe()), ""
	s.check(server.Start())
	s.Cleanup(func() { _ = server.Process.Kill() })
	bed.Must(fmt.Fscan(output, &port))
	s.kubectl("create", "secret", "generic", "s3", "--from-literal=rclone.conf=[s3]\ntype = s3\nprovider = Other\nenv_auth = false\n"+
		"access_key_id = dummy\nsecret_access_key = dummy\nendpoint = http://"+net.JoinHostPort(bed.Gateway, port)+"\n")
	return server.Process
}

const inS3 = "rclone: {path: 's3:bucket/kv', secretName: s3, image: '" + backupImage + "'}"

func TestBackupToS3(t *testing.T) {
	s := newSite(t)
	folder := kube.Dir + "/bucket"
	server := s.startS3(folder)
	s.attach("Backup", "kv", "to: {"+inS3+"}")
	s.create("members: 1")
	load := s.startLoad()
	s.awaitBackup("kv")
	s.check(server.Signal(syscall.SIGSTOP))
	reaches[api.KvstoreBackup](s, "kv", api.Current, "Behind")
	s.check(server.Signal(syscall.SIGCONT))
	load.verify()
	s.awaitBackup("kv")
	s.kubectl("create", "job", "intact", "--from=cronjob/kv-verify")
	reaches[api.KvstoreBackup](s, "kv", api.Verified, "^Verified")

	load.site = s.named("copy")
	load.create("members: 1, restoreFrom: {" + inS3 + "}")
	load.verifyStored()

	s.run("", "find", folder, "-type", "f", "-exec", "truncate", "--size=-8", "{}", "+")
	s.kubectl("create", "job", "damaged", "--from=cronjob/kv-verify")
	reaches[api.KvstoreBackup](s, "kv", api.Verified, "Failed.*exit code")
}

func TestStandby(t *testing.T) {
	s := newSite(t)
	west := s.named("west")
	west.declare("members: 1")
	s.create("members: 1")
	s.attach("Keyspace", "events", "replicas: 1, keysMax: 1000")
	s.put("/keyspaces/events/kv/kept")
	load := s.startLoad()
	west.attach("Mirror", "west", "from: {servers: ['https://kv:8081'], tlsSecretName: kv-root}")
	west.attach("Keyspace", "west-events", "name: events, replicas: 1") // it must neither precede the mirror nor remove the quota
	reaches[api.KvstoreMirror](s, "west", api.Current, "^Current")
	west.change("members: 3")
	s.rollMirror("west")
	load.verify()
	s.until("the standby is equal", func() bool { return maps.Equal(s.keys(), west.keys()) })
	s.equal(slices.Contains(s.claimNames(), "west-mirror"), false)

	west.attach("Keyspace", "west-events", "name: events, replicas: 3")
	west.verifyKeyspaces("events")
	reaches[api.KvstoreKeyspace](s, "west-events", api.Available, "^Healthy")
	reaches[api.KvstoreMirror](s, "west", api.Current, "^Current: the standby follows its source")
}

func (s site) rollMirror(name string) {
	s.Helper()
	s.kubectl("rollout", "restart", "deployment/"+name+"-mirror")
	s.kubectl("rollout", "status", "deployment/"+name+"-mirror", "--timeout="+patience.String())
	reaches[api.KvstoreMirror](s, name, api.Ready, "^Current")
}

func TestStandbyOfEtcd(t *testing.T) {
	s := newSite(t)
	url := "http://" + net.JoinHostPort(bed.Gateway, "12379")
	etcd := exec.Command("etcd", "--data-dir="+t.TempDir(), "--listen-client-urls="+url, "--advertise-client-urls="+url,
		"--listen-peer-urls=http://127.0.0.1:12380")
	s.check(etcd.Start())
	s.Cleanup(func() { _, _ = etcd.Process.Kill(), etcd.Wait() })
	s.create("members: 1, storage: {size: 1Gi, className: growing}")
	follow := func(key string) {
		s.attach("Mirror", "kv", "from: {servers: ['"+url+"'], etcd: true}")
		s.call("GET", "/kv/"+key, "", nil)
	}
	remove := func() {
		s.kubectl("delete", "kvm/kv")
		s.until("the mirror has stopped", func() bool { return len(s.pods(objects.AgentLabel, "kv-mirror")) == 0 })
	}
	s.run("", "etcdctl", "--endpoints="+url, "put", "first", "value")
	follow("first")
	s.equal(s.claimNames(), []string{"data-kv-0", "kv-mirror"})
	s.equal(*get[corev1.PersistentVolumeClaim](s, "kv-mirror").Spec.StorageClassName, "growing")
	remove()

	// The compaction causes a new base. That deletes a key, so the mirror saves the standby first.
	s.run("", "etcdctl", "--endpoints="+url, "del", "first")
	s.run("", "etcdctl", "--endpoints="+url, "put", "second", "value")
	s.run("", "etcdctl", "--endpoints="+url, "compact", "4")
	follow("second")
	s.rollMirror("kv")
	remove()
	s.equal(s.claimNames(), []string{"data-kv-0", "kv-mirror"})
	s.equal(len(bed.Must(filepath.Glob(s.volume("kv-mirror")+"/*/standby-*.snapshot"))), 1)
}

func (s site) fillKeyspaces(names ...string) {
	for _, name := range names {
		s.attach("Keyspace", name, "keysMax: 1000")
	}
	for _, name := range names {
		reaches[api.KvstoreKeyspace](s, name, api.Available, "Healthy")
		s.put("/keyspaces/" + name + "/kv/kept")
	}
}

func (s site) verifyKeyspaces(names ...string) {
	for _, name := range names {
		var keyspace kvstore.Keyspace
		s.call("GET", "/keyspaces/"+name+"/kv/kept", "", nil)
		s.until(name+" has all its replicas", func() bool {
			s.call("GET", "/keyspaces/"+name, "", &keyspace)
			return keyspace.Status == "ok" && len(keyspace.Replicas) == 3
		})
		s.equal(keyspace.KeysMax, 1000)
	}
}

func TestRestoreOfAllKeyspaces(t *testing.T) {
	s := newSite(t)
	s.createKey("backup")
	s.attach("Backup", "kv", "to: {claimName: backups}, claimSize: 1Gi, keySecretName: backup")
	s.create("deletionPolicy: Delete")
	load := s.startLoad()
	s.awaitBackup("kv")
	s.fillKeyspaces("events", "jobs", "locks")
	load.verify()
	s.awaitBackup("kv")
	s.kubectl("create", "job", "now", "--from=cronjob/kv-verify")
	reaches[api.KvstoreBackup](s, "kv", api.Verified, "^Verified")
	s.attach("Restore", "partial", "from: {backup: {claimName: backups, revision: 1}}")
	s.restoreReports("partial", "^Failed.*each keyspace has its own")
	s.kubectl("delete", "kvc,kvk,kvb", "--all")
	s.equal(s.claimNames(), []string{"backups"})

	s.create("restoreFrom: {claimName: backups, keySecretName: backup}")
	load.verifyStored()
	s.verifyKeyspaces("events", "jobs", "locks")

	events := s.named("events")
	events.create("members: 1, restoreFrom: {claimName: backups, keyspace: events, keySecretName: backup}")
	events.call("GET", "/kv/kept", "", nil)
}

func TestPlaintextBackup(t *testing.T) {
	s := newSite(t)
	s.createKey("master")
	s.attach("Backup", "kv", "to: {claimName: backups}, claimSize: 1Gi")
	s.create("members: 1, encryption: {secretName: master}")
	reaches[api.KvstoreBackup](s, "kv", api.Ready, "^NeedsKey.*keySecretName.*allowPlaintext")
	s.equal(s.kubectl("get", "deployment/kv-backup", "--ignore-not-found"), "")
	s.attach("Backup", "kv", "to: {claimName: backups}, allowPlaintext: true")
	s.awaitBackup("kv")
}

func TestRecoveryInPlace(t *testing.T) {
	s := newSite(t)
	s.create("")
	s.fillKeyspaces("events")
	load, id, survivor := s.startLoad(), s.status().ClusterID, s.status().Leader
	others := slices.DeleteFunc([]string{"kv-0", "kv-1", "kv-2"}, func(pod string) bool { return pod == survivor })
	back := s.loseHost(others[0])
	s.loseHost(others[1])
	s.reports(api.ActionNeeded, "QuorumLost")
	load.stop()
	s.attach("Restore", "rescue", "from: {survivors: true, inPlace: true}")
	s.restoreReports("rescue", "NeedsConfirm")
	plan := get[api.KvstoreRestore](s, "rescue").Status
	s.equal([]any{plan.Source, plan.Lost, plan.Keyspaces}, []any{survivor, others, []string{"events"}})
	s.confirm("rescue", id)
	s.restoreReports("rescue", "^RecoveryRefused.*second cluster: delete 1 of")
	s.kubectl("delete", "--wait=false", "pvc", "data-"+others[1])
	s.kubectl("delete", "pod", others[1], "--force") // as the deletion of its Node does
	s.restoreReports("rescue", "^Complete")
	s.call("GET", "/keyspaces/events/kv/kept", "", nil)
	s.until(others[1]+" has a new claim", func() bool { return len(s.claims()) == 3 })
	claims := s.claims()
	back()
	s.reports(api.ActionNeeded, "LeftoverVolume.*data-"+others[0])
	s.equal(s.claims(), claims)
	s.loseVolumes(others[0])
	s.healthy()
	s.equal(s.status().ClusterID != id, true)
	load.verifyStored()
	s.verifyKeyspaces("events")
}

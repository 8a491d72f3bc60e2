package tests

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/tests/bed"
)

func TestEmptyVolumes(t *testing.T) {
	s := newSite(t)
	s.create("members: 1")
	load := s.startLoad()
	s.change("members: 3")
	for _, pod := range []string{"kv-0", "kv-1", "kv-2"} {
		s.replaced(pod, func() { s.loseVolumes(pod) })
	}
	load.verify()
}

func TestDamagedVolume(t *testing.T) {
	s := newSite(t)
	s.create("autoReplaceAfter: 1m")
	load, claims := s.startLoad(), s.claims()
	s.check(os.WriteFile(s.volume("data-kv-1")+"/data/DAMAGED", []byte("a checksum is wrong"), 0o644))
	s.kubectl("delete", "pod", "kv-1")
	s.reports(api.ActionNeeded, "MemberDamaged.*a checksum is wrong")
	time.Sleep(75 * time.Second)
	s.equal(s.claims(), claims)
	s.replaced("kv-1", func() { s.patch(fmt.Sprintf("replaceMembers: [%q]", s.member("kv-1").ID)) })
	load.verify()
}

func TestSelfRepair(t *testing.T) {
	s := newSite(t)
	s.create("")
	load, claims, id := s.startLoad(), s.claims(), s.member("kv-1").ID
	s.check(os.RemoveAll(s.volume("data-kv-1") + "/data/state"))
	s.until("kv-1 has a new id", func() bool { now := s.member("kv-1"); return now.ID != id && now.Role == "voter" })
	s.reports(api.Available, "Healthy")
	s.equal(s.claims(), claims)
	load.verify()
}

func TestLostHost(t *testing.T) {
	s := newSite(t)
	s.create("autoReplaceAfter: 1m")
	load := s.startLoad()
	s.replaced("kv-0", func() {
		s.loseHost("kv-0")
		s.reports(api.Progressing, "Replacing.*pod is stopping")
		s.kubectl("delete", "pod", "kv-0", "--force") // as the deletion of its Node does
	})
	load.verify()
}

func TestFullVolume(t *testing.T) {
	s := newSite(t)
	s.create("storage: {size: 1Gi, className: growing}")
	load, before := s.startLoad(), s.incarnations()
	_, err := bed.Run("", "cp", "/dev/zero", s.volume("data-kv-1")+"/filler")
	s.equal(err != nil, true)
	s.until("kv-1 is full", func() bool { return strings.Contains(s.member("kv-1").Problem, "space") })
	s.change("storage: {size: 2Gi}")
	s.put("/kv/grown")
	s.equal(s.incarnations(), before)
	s.change("storage: {className: fixed}")
	s.replaced("kv-1", func() { s.loseVolumes("kv-1") })
	s.equal(get[corev1.PersistentVolumeClaim](s, "data-kv-1").Status.Capacity.Storage(), "2Gi")
	s.patch("storage: {size: 3Gi}")
	s.reports(api.ActionNeeded, "VolumeCannotGrow.*data-kv-1")
	load.verify()
}

func TestKeyspaces(t *testing.T) {
	s := newSite(t)
	s.create("members: 5")
	for _, name := range []string{"events", "jobs"} {
		s.attach("Keyspace", name, "bytesMax: 1Gi")
		reaches[api.KvstoreKeyspace](s, name, api.Available, "Healthy")
		s.put("/keyspaces/" + name + "/kv/kept")
	}
	load := s.startLoad()
	s.createClaim("backups")
	s.attach("Backup", "events", "keyspace: events, to: {claimName: backups}")
	reaches[api.KvstoreBackup](s, "events", api.Current, "Current")
	s.change("members: 3")
	s.replaced("kv-0", func() { s.patch(fmt.Sprintf("replaceMembers: [%q]", s.member("kv-0").ID)) })
	s.replaced("kv-1", func() { s.loseVolumes("kv-1") })
	s.patch("members: 1")
	s.reports(api.Progressing, "ScalingDown: failed at moving the keyspaces")
	s.change("members: 3")
	s.kubectl("delete", "kvk", "jobs")
	for _, name := range []string{"events", "jobs"} {
		s.call("GET", "/keyspaces/"+name+"/kv/kept", "", nil)
	}
	s.call("DELETE", "/keyspaces/events", "", nil)
	reaches[api.KvstoreKeyspace](s, "events", api.Available, "Lost")
	load.verify()
}

// It runs alone, because it deletes the definitions.
func TestDeletion(t *testing.T) {
	s := newNamespace(t)
	s.installOperator()
	s.named("kv-2").declare("members: 1")
	s.create("")
	s.named("kv-2").healthy()
	load, claims := s.startLoad(), s.claims()
	stopped := func() { s.until("the pods are gone", func() bool { return s.readyPods() == 0 }) }
	s.kubectl("delete", "kvc/kv", "configmap/kv-identity")
	stopped()
	s.create("deletionPolicy: Delete")
	s.kubectl("delete", "-f", operatorChart+"/definitions")
	s.helm("uninstall", "operator")
	installDefinitions()
	s.installOperator()
	s.create("deletionPolicy: Delete")
	s.equal(s.claims(), claims)
	load.verify()
	s.kubectl("delete", "kvc", "kv")
	s.equal(s.claimNames(), []string{"data-kv-2-0"})
	s.create("members: 1")
	s.equal(len(s.keys()), 0)
}

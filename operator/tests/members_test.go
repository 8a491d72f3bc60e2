package tests

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
	"kvstore/operator/tests/bed"
)

func TestCreate(t *testing.T) {
	s := newSite(t)
	s.named("undecodable").declare("podTemplate: {resources: {limits: {memory: '2e1.5'}}}")
	s.declare("members: 5, learners: 1, etcdApi: true, config: {raft.heartbeat_mss: '50'}")
	s.reports(api.ActionNeeded, `ConfigRejected.*did you mean "heartbeat_ms"`)
	s.equal(s.claims(), map[string]string{})
	s.kubectl("patch", "service/kv", "-p", "spec: {sessionAffinity: ClientIP}")
	s.change("config: null")
	s.equal(get[corev1.Service](s, "kv").Spec.SessionAffinity, "ClientIP")
	s.equal(s.member("kv-learners-0").Role, "learner")
	load, before := s.startLoad(), s.incarnations()
	s.patch("config: {history.keep_ms: soon}")
	s.reports(api.ActionNeeded, "ConfigRejected.*soon")
	s.change("config: {history.keep_ms: 2h}")
	s.equal(s.incarnations(), before)
	s.change("learners: 0")
	load.verify()
}

func TestScale(t *testing.T) {
	s := newSite(t)
	s.create("members: 1")
	load := s.startLoad()
	for _, members := range []int{3, 5, 3, 1, 3} {
		s.change(fmt.Sprint("members: ", members))
		s.equal(len(s.claims()), members)
	}
	load.verify()
}

func TestScaleWithFaults(t *testing.T) {
	s := newSite(t)
	s.create("members: 5")
	load, claims := s.startLoad(), s.claims()
	back := s.loseHost("kv-1")
	s.patch("members: 3")
	s.reports(api.Progressing, "ScalingDown.*remaining voters are current")
	s.equal(s.claims(), claims)
	s.patch("members: 5")
	back()
	s.healthy()

	back = s.loseHost("kv-3")
	s.patch("members: 3")
	s.until("three members remain", func() bool { return len(s.status().Members) == 3 })
	s.patch("members: 5") // over the claim of kv-3, whose pod cannot stop
	back()
	s.healthy()

	s.call("DELETE", "/cluster/nodes/kv-4", "", nil)
	s.reports(api.ActionNeeded, "LeftoverVolume.*data-kv-4")
	s.loseVolumes("kv-4")
	s.healthy()
	load.verify()
}

func TestUpgrade(t *testing.T) {
	s := newSite(t)
	s.create("")
	load, term := s.startLoad(), s.term()
	s.change("image: " + nextImage)
	for _, member := range s.status().Members {
		s.equal(member.Image, nextImage)
	}
	t.Log("changes of the leader:", s.term()-term)
	load.verify()
}

func TestUpgradeFromRelease(t *testing.T) {
	s := newSite(t)
	s.apply("%s", manifest("Cluster", "kv", "image: "+previousImage))
	s.healthy()
	load, level := s.startLoad(), s.status().FeatureLevel
	for _, image := range []string{image, previousImage, image} {
		s.change("image: " + image)
		s.equal(s.status().FeatureLevel, level)
	}
	s.reports(api.Progressing, "HoldingLevel")
	s.patch("upgrade: {holdLevelFor: 0s}")
	s.until("the level has risen", func() bool { return s.status().FeatureLevel > level })
	s.patch("image: " + previousImage) // too late: it passes the check, but cannot start
	s.reports(api.Progressing, "Updating.*exit code")
	s.equal(s.status().Current, "2/3")
	s.change("image: " + image)
	load.verify()
}

func TestUpgradeWithFaults(t *testing.T) {
	s := newSite(t)
	s.create("")
	load, before := s.startLoad(), s.incarnations()
	// As if an older operator had built another template from the same spec.
	s.withoutOperator(func() { s.kubectl("set", "env", "statefulset/kv", "OLDER=1") })
	s.patch("image: localhost/missing")
	s.reports(api.Progressing, "CheckingConfig.*ErrImagePull")
	s.equal(s.incarnations(), before)

	s.patch("image: " + image + ", config: {audit.file: /missing/audit.log}") // only a real start notices
	s.reports(api.Progressing, "Updating.*exit code 1")
	time.Sleep(10 * time.Second)
	s.equal(s.status().Current, "2/3")
	s.change("image: " + nextImage + ", config: null") // the broken follower must go first
	load.verify()
}

func TestDisruptions(t *testing.T) {
	s := newSite(t)
	s.create("")
	load, claims := s.startLoad(), s.claims()
	allReady := func() { s.until("all pods are ready", func() bool { return s.readyPods() == 3 }) }
	disrupt := func() {
		s.kubectl("delete", "pod", "kv-0")
		allReady()
		s.kubectl("delete", "pod", "kv-0", "kv-1", "kv-2")
		allReady()

		late, drained := s.pod("kv-1").Spec.NodeName, s.pod("kv-2").Spec.NodeName
		kube.SetHostLost(late, true)
		s.until("the budget is used up", func() bool { return get[policyv1.PodDisruptionBudget](s, "kv").Status.CurrentHealthy == 2 })
		s.equal(apierrors.IsTooManyRequests(kube.SubResource("eviction").Create(ctx, s.pod("kv-2"), &policyv1.Eviction{})), true)
		kube.SetHostLost(late, false)
		s.kubectl("drain", drained, "--delete-emptydir-data", "--timeout=3m") // waits until kv-1 has caught up
		s.put("/kv/drained")
		s.kubectl("uncordon", drained)
		allReady()
	}
	disrupt()
	s.withoutOperator(disrupt)
	s.healthy()
	s.equal(s.claims(), claims)
	load.verify()
}

func TestTwentyClusters(t *testing.T) {
	s := newNamespace(t)
	s.installOperator()
	for n := range 20 {
		s.named(fmt.Sprint("kv", n)).declare("")
	}
	for n := range 20 {
		s.named(fmt.Sprint("kv", n)).healthy()
	}
	process := kube.Process(&s.pods(objects.NameLabel, "kvstore-operator")[0])
	_, peak, _ := strings.Cut(string(bed.Must(os.ReadFile(fmt.Sprintf("/proc/%d/status", process.Pid)))), "VmHWM:")
	mib := bed.Must(strconv.Atoi(strings.Fields(peak)[0])) / 1024
	t.Logf("the operator's peak memory: %d MiB", mib)
	s.check(unless(mib < 100, "the operator takes too much memory"))
}

// Goal: the rules that depend on time or on an exact order hold at their defaults. Method: chosen states.
package plan

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/pki"
)

// expect compares the first action, need or wait with a pattern.
func expect(t *testing.T, next Plan, pattern string) {
	t.Helper()
	first := slices.Concat(next.Needs, next.Waits, []Note{{Reason: "Idle"}})[0]
	if len(next.Actions) > 0 {
		first = next.Actions[0].Note
	}
	if !regexp.MustCompile(pattern).MatchString(first.Reason + ": " + first.Message) {
		t.Fatalf("got %v, want %s", first, pattern)
	}
}

// If this fails, the next upgrade of the operator restarts all members.
func TestVersionIsStable(t *testing.T) {
	if version := newSpec(3).Version(objects.Identity{Founders: 3}); version != "3422531876" {
		t.Fatal(version)
	}
}

func TestLeaderRestartsLast(t *testing.T) {
	w := newWorld(t, 3)
	w.Leader, w.Spec.Image = "kv-2", "next"
	for _, name := range []string{"kv-1", "kv-0"} {
		expect(t, w.settle(t), "restarting "+name)
		w.Pods[name].Annotations = w.Sets["kv"].Spec.Template.Annotations
	}
	expect(t, w.settle(t), "moving the leadership to kv-0")
}

func TestLevelIsHeldForADay(t *testing.T) {
	w := newWorld(t, 3)
	w.change("kv-0", func(node *kvstore.Node) { node.Status.FeatureLevelMax++ })
	w.Status = w.settle(t).Status
	w.Now = w.Now.Add(23 * time.Hour)
	expect(t, w.settle(t), "Idle")
	w.Now = w.Now.Add(time.Hour)
	expect(t, w.settle(t), "RaisingLevel")
}

func TestEachStepOfANewCATakesAWeek(t *testing.T) {
	w := newWorld(t, 1)
	w.Spec.TLS.CAGeneration++
	week := func() {
		w.settle(t)
		w.Now = w.Now.Add(167 * time.Hour)
		expect(t, Next(&w.State), "Idle")
		w.Now = w.Now.Add(time.Hour)
		expect(t, Next(&w.State), "waiting for kv-0 to load")
	}
	week()
	w.TrustNextCA = map[string]bool{"kv-0": true}
	expect(t, Next(&w.State), "using the new CA")
	week()
	w.change("kv-0", func(node *kvstore.Node) { node.Certificate = w.Issued().Pairs[objects.Members].Leaf() })
	expect(t, Next(&w.State), "dropping the old CA")
}

func (w *world) identity() objects.Identity {
	id, _ := objects.ParseIdentity(w.ConfigMaps["kv-identity"])
	return id
}

var fromBackup = api.RestoreSource{Backup: &api.BackupSource{Location: api.Location{ClaimName: "backups"}}}

func TestPodOfADeletedClaimKeepsRunning(t *testing.T) {
	w := newWorld(t, 1)
	w.Claims["data-kv-0"].DeletionTimestamp, w.Spec.Image = &metav1.Time{}, "next"
	w.confirm(clusterID, fromBackup)
	expect(t, w.settle(t), "VolumeDeleted")
}

func TestOldIdentityChangesNothing(t *testing.T) {
	w := newWorld(t, 3)
	for _, id := range []objects.Identity{{ClusterID: "earlier"}, {Founders: 3}, {ClusterID: "earlier", Volumes: 2}} {
		store(&w.ConfigMaps, w.IdentityMap(id))
		next := Next(&w.State)
		expect(t, next, "IdentityDamaged")
		w.Status = next.Status
	}
	delete(w.ConfigMaps, "kv-identity")
	expect(t, Next(&w.State), "Continuing.*"+clusterID)
}

func TestLeftoverIdentityAdoptsNothing(t *testing.T) {
	w := newWorld(t, 3)
	w.Annotations, w.Spec.DeletionPolicy = map[string]string{AdoptAnnotation: "root"}, "Delete"
	w.Sets["kv"].OwnerReferences, w.Sets["kv"].Labels, w.Sets["kv"].UID = nil, w.Selector(""), "other"
	expect(t, w.settle(t), "ForeignCluster")
	w.DeletionTimestamp = &metav1.Time{}
	expect(t, Next(&w.State), "removing the finalizer")
}

func TestRestoreFromAppliesToAnUnfinishedCluster(t *testing.T) {
	w := newSpec(3)
	w.settle(t)
	w.Spec.RestoreFrom = fromBackup.Backup
	expect(t, w.settle(t), "stopping the pods")
	w.Claims, w.Spec.RestoreFrom = nil, nil
	expect(t, Next(&w.State), "starting again")
	if w.settle(t); w.identity().Origin == nil {
		t.Fatal("the cluster would start empty")
	}
}

func TestBackupIsStagedFirstAndThenFinal(t *testing.T) {
	w := newWorld(t, 3)
	w.confirm(clusterID, fromBackup)
	expect(t, w.settle(t), "stopping the pods")
	w.Claims["data-kv-1"].DeletionTimestamp = &metav1.Time{}
	expect(t, w.settle(t), "VolumeDeleted")
	w.Restores["restore"].Status.DuringOutage = true // but it has a leader
	expect(t, Next(&w.State), "RestoreCancelled")
	w.Restores = nil
	expect(t, Next(&w.State), "RestoreCancelled")
	w.Sets, w.Pods, w.Nodes, w.Leader = nil, nil, nil, ""
	if w.settle(t); w.identity().Origin == nil || !w.identity().Origin.Staged {
		t.Fatal(w.identity())
	}
}

func TestRestoreInsistsOnAllKeyspaces(t *testing.T) {
	for only, want := range map[api.KeyspaceName]string{
		"": "--cluster=" + clusterID + " --all-keyspaces", "default": "--cluster=" + clusterID + " --keyspace=default", "events": "--keyspace=events",
	} {
		w := newWorld(t, 3)
		w.Keyspaces = []kvstore.Keyspace{{Name: "events", Status: "ok"}}
		w.confirm(clusterID, api.RestoreSource{Backup: &api.BackupSource{Location: fromBackup.Backup.Location, Keyspace: only}})
		w.settle(t)
		if got := strings.Join(w.RestoreJob(w.identity()).Spec.Template.Spec.Containers[0].Args, " "); !strings.HasPrefix(got, "backup restore "+want+" --data-dir") {
			t.Errorf("keyspace %q: got %s", only, got)
		}
	}
}

func TestFencedClusterStaysReachable(t *testing.T) {
	w := newWorld(t, 3)
	for _, isFenced := range []bool{true, false} {
		w.change("kv-1", func(node *kvstore.Node) { node.Fenced = isFenced })
		if w.settle(t); w.Services["kv"].Spec.PublishNotReadyAddresses != isFenced {
			t.Errorf("wrong Service for fenced = %v", isFenced)
		}
	}
}

func TestCorrectionReachesEveryStuckPod(t *testing.T) {
	w := newWorld(t, 3)
	for _, name := range []string{"kv-1", "kv-2"} {
		w.stop(name)
		w.Pods[name].Status.Phase = corev1.PodPending
	}
	w.Leader, w.Pods["kv-1"].Annotations = "", nil
	expect(t, w.settle(t), "restarting kv-1")
	w.Leader = "kv-0"
	expect(t, w.settle(t), "restarting kv-1")
}

func TestVersionThatRunsNowhereCostsNoVolume(t *testing.T) {
	w := newWorld(t, 3)
	w.stop("kv-2")
	w.Spec.AutoReplaceAfter, w.Now = "10m", w.Now.Add(time.Hour)
	expect(t, Next(&w.State), "silent for 10m")
	w.Pods["kv-0"].Annotations, w.Pods["kv-1"].Annotations = nil, nil
	expect(t, w.settle(t), "waiting for kv-2")
	w.Sets["kv"].Spec.Template.Annotations = nil // the change is undone
	for _, action := range Next(&w.State).Actions {
		if action.Reason == "Replacing" {
			t.Fatal(action.Message)
		}
	}
}

func TestFailedAdoptionLeavesTheChartAlone(t *testing.T) {
	w := newSpec(3)
	set := w.StatefulSet(objects.Voter, objects.Identity{}, 3)
	set.OwnerReferences, set.Labels, w.Annotations = nil, w.Selector(""), map[string]string{AdoptAnnotation: "mistyped"}
	store(&w.Sets, set)
	expect(t, Next(&w.State), "CertificatesInvalid")
}

func TestExpiringCAOfCertManagerIsRenewed(t *testing.T) {
	w := newWorld(t, 1)
	ca, _ := pki.NewCA("short", w.Now.Add(10*day-10*pki.Year))
	w.Spec.TLS.IssuerRef = &api.IssuerRef{Name: "short"}
	for _, holder := range objects.Holders {
		pair, _ := ca.Issue(w.Subject(holder), w.Now)
		store(&w.Secrets, w.Secret(holder, pair, ca.Cert))
		store(&w.Secrets, w.Secret("issued-"+holder, pair, ca.Cert))
	}
	next := w.settle(t)
	expect(t, next, "fill the Secret kv-issued-members again")
	expect(t, Plan{Needs: next.Needs}, "CA expires")
}

func TestUnseenVolumesAreNotCalledEmpty(t *testing.T) {
	w := newWorld(t, 3)
	w.Sets, w.Pods, w.Nodes, w.Leader = nil, nil, nil, ""
	w.Status, w.Now = Next(&w.State).Status, w.Now.Add(time.Hour)
	if need := Next(&w.State).Needs[0]; need.Reason != QuorumLost || strings.Contains(need.Message, "empty") {
		t.Fatal(need)
	}
}

func TestVolumesThatWaitForTheirRepairAreNotCalledEmpty(t *testing.T) {
	w := newWorld(t, 3)
	w.Leader = ""
	for name := range w.Nodes {
		w.Nodes[name] = kvstore.Node{Responds: true, Damaged: true, Problem: "damage"}
		w.Pods[name].Status.Conditions = nil
	}
	w.Status, w.Now = Next(&w.State).Status, w.Now.Add(time.Hour)
	if need := Next(&w.State).Needs[0]; need.Reason != QuorumLost || strings.Contains(need.Message, "empty") {
		t.Fatal(need)
	}
}

func TestRefusedTemplateReachesNoStatefulSet(t *testing.T) {
	w := newWorld(t, 3)
	w.Spec.PodTemplate.PriorityClassName, w.Spec.Storage.Size = "hihg", new(resource.MustParse("20Gi"))
	w.DryRun = server{errors.New("the pod")}
	expect(t, w.settle(t), "^Refused: the members keep their pods")
}

func TestSharedHostsAreNeverForbidden(t *testing.T) {
	w := newWorld(t, 3)
	for _, affinity := range []*corev1.Affinity{{}, {NodeAffinity: &corev1.NodeAffinity{}}} {
		w.Spec.PodTemplate.Affinity = affinity
		w.settle(t)
	}
	if rules := w.Sets["kv"].Spec.Template.Spec.Affinity.PodAntiAffinity; rules.RequiredDuringSchedulingIgnoredDuringExecution != nil {
		t.Fatal(rules)
	}
}

func TestNoPodStartsOnAForeignClaim(t *testing.T) {
	w := newWorld(t, 3)
	w.Sets, w.Pods, w.Nodes, w.Leader, w.Claims = nil, nil, nil, "", nil
	store(&w.ForeignClaims, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: "data-kv-1"}})
	if expect(t, w.settle(t), "^ForeignCluster.*data-kv-1"); w.Sets["kv"] != nil {
		t.Fatal("the StatefulSet exists")
	}
}

func TestCorrectedDomainReachesThePods(t *testing.T) {
	w := newWorld(t, 1)
	w.Domain = "corrected"
	w.Sets["kv"].Spec.Template = w.MemberTemplate(objects.Voter, w.identity()) // as DryRun.Differs would cause
	expect(t, w.settle(t), "restarting kv-0")
}

func TestStatefulSetStaysIfItCouldNotReturn(t *testing.T) {
	w := newWorld(t, 3)
	w.Spec.Storage.Size, w.DryRun = new(resource.MustParse("20Gi")), server{errors.New("the pod")}
	expect(t, w.settle(t), "^Refused")
}

func TestRecoveryFencesOnlyWhileItIsPossible(t *testing.T) {
	w := newWorld(t, 3)
	w.stop("kv-1")
	w.stop("kv-2")
	w.change("kv-0", func(node *kvstore.Node) { node.Synced = false })
	w.Leader, w.Pods["kv-0"].Status.Conditions[0].Status = "", corev1.ConditionFalse
	w.Status, w.Now = Next(&w.State).Status, w.Now.Add(time.Hour)
	w.confirm(clusterID, api.RestoreSource{Survivors: true, InPlace: true})
	w.Restores["restore"].Status.Lost = []string{"kv-1", "kv-2"}
	expect(t, w.settle(t), "delete 1 of the claims data-kv-1, data-kv-2")
	survivor := w.Nodes["kv-0"]
	w.stop("kv-0")
	expect(t, w.settle(t), "^QuorumLost")
	w.Nodes["kv-0"], w.Claims["data-kv-2"].CreationTimestamp = survivor, metav1.NewTime(w.Now)
	expect(t, w.settle(t), "asking kv-0 to continue")
}

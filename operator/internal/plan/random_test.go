// Goal: in no state does the planner offer an action that loses data, costs the quorum or permits a second cluster.
// Method: random faults and changes of a healthy cluster. The rules here use none of the planner's predicates.
package plan

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
)

func (w *world) disturb(random *rand.Rand) {
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	names := slices.Sorted(maps.Keys(w.Pods))
	w.Leader = names[random.IntN(len(names))]
	if oneIn(2) {
		w.Spec.Members = int32(1 + 2*random.IntN((len(names)+1)/2))
	}
	if oneIn(3) {
		w.Spec.AutoReplaceAfter = "10m"
	}
	if oneIn(2) {
		w.Now = w.Now.Add(time.Hour)
	}
	if oneIn(3) {
		w.Keyspaces = []kvstore.Keyspace{{Name: "events", Status: "ok"}}
		for _, name := range names[:1+random.IntN(len(names))] {
			w.Keyspaces[0].Replicas = append(w.Keyspaces[0].Replicas, kvstore.Replica{Node: name, State: "voter"})
		}
	}
	for _, name := range names {
		pod, claim := w.Pods[name], w.Claims["data-"+name]
		faults := []func(){
			func() { w.stop(name) },
			func() { w.crash(name, 1) },
			func() { w.crash(name, exitDamaged) },
			func() { w.stop(name); w.Nodes[name] = kvstore.Node{Responds: true} },
			func() { w.stop(name); w.unlist(name) },
			func() { w.stop(name); delete(w.Pods, name) },
			func() { w.change(name, func(node *kvstore.Node) { node.Synced = false }) },
			func() { pod.DeletionTimestamp = &metav1.Time{} },
			func() { claim.DeletionTimestamp = &metav1.Time{} },
		}
		if oneIn(4) && name != w.Leader {
			faults[random.IntN(len(faults))]()
		}
		if oneIn(3) {
			pod.Annotations[objects.VersionAnnotation] = "old"
		}
		if oneIn(3) {
			claim.Annotations[discardAnnotation] = "id-" + name
		}
		if oneIn(6) {
			w.Spec.ReplaceMembers = append(w.Spec.ReplaceMembers, "id-"+name)
		}
	}
	for _, event := range []func(){
		func() { w.Leader = "" },
		func() { w.Claims = nil },
		func() { w.DryRun = server{errors.New("everything")} },
		func() { delete(w.Sets, "kv") },
		func() { delete(w.ConfigMaps, "kv") },
		func() { delete(w.ConfigMaps, "kv-identity") },
		func() { w.DeletionTimestamp = &metav1.Time{} },
		func() { w.confirm("another-cluster", api.RestoreSource{Backup: &api.BackupSource{}}) },
		func() { w.confirm(clusterID, api.RestoreSource{Survivors: true}) }, // one member always serves
	} {
		if oneIn(15) {
			event()
		}
	}
}

// others counts the voters, and those besides this member that work.
func (w *world) others(name string) (voters, working int) {
	for _, member := range w.Nodes[w.Leader].Status.Members {
		voters++
		if member.Name != name && w.Nodes[member.Name].Synced && w.Pods[member.Name].DeletionTimestamp == nil {
			working++
		}
	}
	return voters, working
}

func (w *world) isSurplus(name string) bool { return name >= w.PodName(objects.Voter, w.Spec.Members) }

func (w *world) mayReplace(name string) bool {
	return slices.Contains(w.Spec.ReplaceMembers, "id-"+name) ||
		w.Spec.AutoReplaceAfter != "" && time.Until(w.Now) > 0 && !w.Nodes[name].Responds && w.Pods[name].Status.ContainerStatuses == nil
}

// judge returns the rule that applies to an action, and whether it holds.
func (w *world) judge(action Action) (string, bool) {
	switch object := action.Object.(type) {
	case *corev1.PersistentVolumeClaim:
		name := strings.TrimPrefix(object.Name, "data-")
		voters, working := w.others(name)
		if action.Verb == Delete {
			return "only a marked claim of a removed member is deleted", object.Annotations[discardAnnotation] != "" && w.listed(name) == nil && working > voters/2
		}
		if object.Annotations[discardAnnotation] > w.Claims[object.Name].Annotations[discardAnnotation] {
			return "a mark needs consent", w.isSurplus(name) || w.mayReplace(name)
		}
	case *corev1.Pod:
		if voters, working := w.others(object.Name); action.Verb == Evict {
			return "an eviction needs all other voters, and a next pod", w.Leader != "" && w.DryRun == server{} && working >= voters-1
		}
		return "only a pod that does not work is deleted", !w.Nodes[object.Name].Synced
	case *appsv1.StatefulSet:
		fewer := w.Sets["kv"] != nil && *object.Spec.Replicas < *w.Sets["kv"].Spec.Replicas
		return "no member loses its pod", action.Verb == Save && (!fewer || w.Leader != "" && w.listed(w.PodName(objects.Voter, *object.Spec.Replicas)) == nil)
	case *corev1.ConfigMap:
		if id, err := objects.ParseIdentity(object); err == nil {
			return "the id stays", action.Verb == Save && id.ClusterID == clusterID
		}
		return "no file can create a cluster", !strings.Contains(fmt.Sprint(object.Data), "initial_members")
	}
	if action.Request.Method != http.MethodDelete {
		return "nothing else is deleted", action.Verb == Save || action.Verb == Call && action.Request.ClusterID == clusterID
	}
	name, isForced := strings.CutSuffix(strings.TrimPrefix(action.Request.Path, "/cluster/nodes/"), "?force=true")
	voters, working := w.others(name)
	if !isForced {
		return "a removal needs consent", name != w.Leader && (w.isSurplus(name) || w.mayReplace(name) && working > voters/2)
	}
	replicas := w.Keyspaces[0].Replicas
	left := slices.DeleteFunc(slices.Clone(replicas), func(r kvstore.Replica) bool { return r.Node == name || !w.Nodes[r.Node].Synced })
	return "force needs all majorities", (w.mayReplace(name) || w.Nodes[name].IsEmpty()) && working > voters/2 && len(left) > len(replicas)/2
}

func TestRandomStates(t *testing.T) {
	healthy := []*world{newWorld(t, 1), newWorld(t, 3), newWorld(t, 5), newWorld(t, 7)}
	applied := map[string]int{}
	for seed := range uint64(2000) {
		w := healthy[seed%4].clone()
		w.disturb(rand.New(rand.NewPCG(seed, 0)))
		for _, action := range Next(&w.State).Actions {
			rule, holds := w.judge(action)
			if applied[rule]++; !holds {
				t.Fatalf("seed %d: %q breaks the rule: %s", seed, action.Message, rule)
			}
		}
	}
	if len(applied) != 10 {
		t.Fatal("the states do not reach every rule:", applied)
	}
}

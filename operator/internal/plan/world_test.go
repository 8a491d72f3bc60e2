package plan

import (
	"maps"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
)

const clusterID = "this-cluster"

// world is a state that takes the planner's writes.
type world struct{ State }

// server accepts everything, unless it has a refusal.
type server struct{ refusal error }

func (s server) Refusal(_, _ []client.Object) error { return s.refusal }
func (server) Differs(_, _ client.Object) bool      { return false }

func store[T client.Object](byName *map[string]T, object T) {
	*byName = maps.Collect(maps.All(*byName)) // copies of a world stay independent
	(*byName)[object.GetName()] = object
}

// settle saves objects until the planner asks for something else. Jobs succeed at once.
func (w *world) settle(t *testing.T) Plan {
	for range 100 {
		next := Next(&w.State)
		if len(next.Actions) == 0 {
			return next
		}
		action := next.Actions[0]
		if job, ok := action.Object.(*batchv1.Job); ok && action.Verb == Delete {
			delete(w.Jobs, job.Name)
			continue
		} else if action.Verb != Save && action.Verb != Patch {
			return next
		}
		switch object := action.Object.(type) {
		case *api.KvstoreCluster:
			w.KvstoreCluster = object
		case *appsv1.StatefulSet:
			store(&w.Sets, object)
		case *corev1.PersistentVolumeClaim:
			store(&w.Claims, object)
		case *corev1.ConfigMap:
			store(&w.ConfigMaps, object)
		case *corev1.Secret:
			store(&w.Secrets, object)
		case *corev1.Service:
			store(&w.Services, object)
		case *policyv1.PodDisruptionBudget:
			store(&w.Budgets, object)
		case *unstructured.Unstructured:
			store(&w.Certificates, object)
		case *batchv1.Job:
			object.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}
			store(&w.Jobs, object)
		}
	}
	t.Fatal("the planner does not come to rest:", Next(&w.State).Actions[0].Note)
	return Plan{}
}

func newSpec(members int32) *world {
	return &world{State{Now: time.Now(), DryRun: server{}, Cluster: objects.Cluster{Domain: "cluster.local", KvstoreCluster: &api.KvstoreCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: "test", Name: "kv", UID: "uid"},
		Spec: api.ClusterSpec{
			Members: members, Image: "image", Storage: api.Storage{Size: new(resource.MustParse("10Gi"))},
			TLS: api.TLS{CAOverlap: "168h"}, Upgrade: api.Upgrade{HoldLevelFor: "24h"},
		},
	}}}}
}

// newWorld returns a healthy cluster that kv-0 leads. The id of kv-N is id-kv-N.
func newWorld(t *testing.T, members int32) *world {
	w := newSpec(members)
	w.settle(t)
	w.Nodes, w.Leader = map[string]kvstore.Node{}, "kv-0"
	listed := make([]kvstore.Member, members)
	for ordinal := range members {
		name, template := w.PodName(objects.Voter, ordinal), w.Sets["kv"].Spec.Template.DeepCopy()
		template.Name, template.Spec.Volumes = name, []corev1.Volume{{Name: "data"}}
		store(&w.Pods, &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec, Status: corev1.PodStatus{
			Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.NewTime(w.Now)}},
		}})
		store(&w.Claims, w.Claim(objects.Voter, "data-"+name))
		listed[ordinal] = kvstore.Member{Name: name, ID: "id-" + name, Role: "voter", Healthy: true}
		node := kvstore.Node{Responds: true, ClusterID: clusterID, Synced: true, Status: kvstore.Status{Revision: 5, Members: listed}}
		node.Status.Node.ID = "id-" + name
		w.Nodes[name] = node
	}
	next := w.settle(t)
	if w.Status = next.Conclude(); w.Status.State != "Healthy" {
		t.Fatal(w.Status)
	}
	return w
}

func (w *world) change(name string, change func(*kvstore.Node)) {
	node := w.Nodes[name]
	change(&node)
	w.Nodes[name] = node
}

func (w *world) stop(name string) {
	w.Nodes[name] = kvstore.Node{}
	w.Pods[name].Status.Conditions[0].Status = corev1.ConditionFalse
	if listed := w.listed(name); listed != nil {
		listed.Healthy = false
	}
}

func (w *world) listed(name string) *kvstore.Member {
	members := w.Nodes[w.Leader].Status.Members
	if at := slices.IndexFunc(members, func(m kvstore.Member) bool { return m.Name == name }); at >= 0 {
		return &members[at]
	}
	return nil
}

func (w *world) unlist(name string) {
	w.change(w.Leader, func(node *kvstore.Node) {
		node.Status.Members = slices.DeleteFunc(slices.Clone(node.Status.Members), func(m kvstore.Member) bool { return m.Name == name })
	})
}

func (w *world) crash(name string, code int32) {
	w.stop(name)
	w.Pods[name].Status.ContainerStatuses = []corev1.ContainerStatus{
		{Name: "kvstore", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code, FinishedAt: metav1.NewTime(w.Now)}}},
	}
}

func (w *world) confirm(id string, from api.RestoreSource) {
	restore := &api.KvstoreRestore{ObjectMeta: metav1.ObjectMeta{Name: "restore", UID: "restore"}, Spec: api.RestoreSpec{From: from, Confirm: id}}
	restore.Status.Replaces, restore.Status.Source = id, "kv-0"
	restore.Status.Set(api.Planned, true, api.Planned, "")
	store(&w.Restores, restore)
}

func (w *world) clone() *world {
	other := *w
	other.KvstoreCluster, other.Nodes, other.ConfigMaps, other.Sets = w.KvstoreCluster.DeepCopy(), maps.Clone(w.Nodes), maps.Clone(w.ConfigMaps), maps.Clone(w.Sets)
	for name := range w.Pods {
		store(&other.Pods, w.Pods[name].DeepCopy())
		store(&other.Claims, w.Claims["data-"+name].DeepCopy())
		other.change(name, func(node *kvstore.Node) { node.Status.Members = slices.Clone(node.Status.Members) })
	}
	return &other
}

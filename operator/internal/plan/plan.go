// Package plan decides what happens next to a cluster. It remembers nothing between calls, and its only I/O is State.DryRun.
package plan

import (
	"fmt"
	"maps"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
)

// State is all that is known about a cluster. The maps are by name.
type State struct {
	objects.Cluster
	Now    time.Time
	DryRun DryRun

	Sets          map[string]*appsv1.StatefulSet
	Pods          map[string]*corev1.Pod
	Claims        map[string]*corev1.PersistentVolumeClaim // only of members
	ForeignClaims map[string]*corev1.PersistentVolumeClaim // with the name of a member's, but without the labels
	Agents        map[string]*appsv1.Deployment
	ConfigMaps    map[string]*corev1.ConfigMap
	Secrets       map[string]*corev1.Secret
	Services      map[string]*corev1.Service
	Budgets       map[string]*policyv1.PodDisruptionBudget
	Jobs          map[string]*batchv1.Job
	Certificates  map[string]*unstructured.Unstructured
	Extras        map[string]*unstructured.Unstructured // by kind
	Restores      map[string]*api.KvstoreRestore
	// The resource is being deleted only because its definition is.
	DefinitionDeleted bool

	Nodes map[string]kvstore.Node
	// The nodes that accept a client certificate from the next CA.
	TrustNextCA map[string]bool
	// Empty unless a linearizable read has succeeded there, and its list of members is committed.
	Leader    string
	Keyspaces []kvstore.Keyspace // without "default"
	Drained   []string           // nodes that get no new replicas
}

// Verb is the kind of an action.
type Verb int

// All verbs on objects fail if the object has changed since it was read.
const (
	Save Verb = iota // create or update
	Delete
	Orphan // delete, but keep the dependents
	Evict
	Patch // only the finalizers and the managers of the fields
	Call  // send the request to the leader
)

// Note is the content of an event or a condition.
type Note struct{ Reason, Message string }

func note(reason, format string, args ...any) Note { return Note{reason, fmt.Sprintf(format, args...)} }

// Action is one write.
type Action struct {
	Note
	Verb    Verb
	Object  client.Object
	Request kvstore.Request
	Node    string // that gets the request instead of the leader
	// If set, a refusal needs a person, for this reason.
	RefusalReason string
}

// Plan is the result of Next.
type Plan struct {
	// Each is safe on its own, but not after another. Perform only the first one that is not refused.
	Actions []Action
	Waits   []Note
	Needs   []Note // for a person to resolve
	Status  api.ClusterStatus
}

type planner struct {
	*State
	plan    Plan
	id      objects.Identity
	members []*member
}

// Next does not change the state.
func Next(state *State) Plan {
	p := &planner{State: state, plan: Plan{Status: *state.Status.DeepCopy()}}
	id, damage := p.readIdentity()
	p.id = id
	if p.isStagingBackup() && id.Previous != nil {
		p.id = *id.Previous // it still serves
	}
	p.findMembers()
	p.describe()
	p.id = id
	switch {
	case p.DeletionTimestamp != nil:
		p.finalize(damage == nil)
	case damage != nil:
		p.plan.Status.ClusterID = p.Status.ClusterID
		p.need("IdentityDamaged", "%v; delete it to rebuild it from the claims", damage)
	case p.Spec.Paused:
		p.wait(Paused, "spec.paused stops all actions")
	case p.prepare():
		p.maintain()
	}
	// These come last, so that a failing webhook of theirs holds up nothing.
	if p.DeletionTimestamp == nil && !p.Spec.Paused && p.ConfigMaps[p.IdentityName()] != nil {
		p.ensureExtras()
	}
	return p.plan
}

// prepare takes the steps that lead to running members. Each returns true if the next may follow.
func (p *planner) prepare() bool {
	return p.releaseSpec() && p.setFinalizer(p.Spec.DeletionPolicy == "Delete") && p.checkDomain() && p.adoptClaims() && p.ensureIdentity() &&
		p.takeOver() && p.ensureCertificates() && p.endJobs() && (!p.Spec.Stopped || p.stop()) &&
		p.followRestoreFrom() && p.followRecovery() && p.followRestores() && p.noteSpread() && p.deleteOldJobs() && p.retryClaims() &&
		(!p.isStagingBackup() || p.stageOrigin()) && // an unusable backup must not stop the old cluster
		p.stopReplacedCluster() && p.closeWhileCreating() && p.ensureSettings() && p.stageOrigin() && p.ensureSets() && p.checkOneCluster()
}

// maintain takes the steps that are independent: each checks all that it needs.
func (p *planner) maintain() {
	if p.id.ClusterID == "" {
		p.awaitCluster()
		p.rollOut()
		return
	}
	service := p.ClientService(true)
	// A fenced cluster refuses reads itself, and its mirror must still reach it.
	service.Spec.PublishNotReadyAddresses = p.first(func(m *member) bool { return m.node.Fenced }) != nil
	p.ensure(p.Services[p.Name], service)
	p.labelClaims()
	if p.Leader != "" {
		p.discardClaims()
		p.join()
		p.recoverKeyspaces()
		p.replace()
	}
	p.rollOut()
	if p.Leader != "" {
		p.scale(objects.Voter)
		p.scale(objects.Learner)
		p.raiseLevel()
	}
	p.growVolumes()
	if m := p.first(func(m *member) bool { return m.expected && !m.isCurrent() }); p.Leader == "" {
		p.wait("NoLeader", "waiting for a leader")
	} else if m != nil {
		p.wait("Degraded", "waiting for %s: %s", m.name, m.problem())
	}
}

// The following functions return false, for the steps of prepare.

func (p *planner) do(verb Verb, object client.Object, reason, format string, args ...any) bool {
	p.plan.Actions = append(p.plan.Actions, Action{Note: note(reason, format, args...), Verb: verb, Object: object})
	return false
}

func (p *planner) wait(reason, format string, args ...any) bool {
	p.plan.Waits = append(p.plan.Waits, note(reason, format, args...))
	return false
}

func (p *planner) need(reason, format string, args ...any) bool {
	p.plan.Needs = append(p.plan.Needs, note(reason, format, args...))
	return false
}

func (p *planner) call(method, path string, body map[string]any, reason, format string, args ...any) {
	request := kvstore.Request{Method: method, Path: path, Body: body, ClusterID: p.id.ClusterID}
	p.plan.Actions = append(p.plan.Actions, Action{Note: note(reason, format, args...), Verb: Call, Request: request})
}

// overwrite saves desired in place of existing, which may be nil.
func (p *planner) overwrite(existing, desired client.Object, reason, format string, args ...any) bool {
	objects.Replace(existing, desired)
	return p.do(Save, desired, reason, format, args...)
}

// ensure returns true if existing is up to date.
func (p *planner) ensure(existing, desired client.Object) bool {
	return !objects.Replace(existing, desired) && !p.DryRun.Differs(existing, desired) ||
		p.do(Save, desired, "Configuring", "saving the %s %s, because it is missing, outdated or was changed", objects.Kind(desired), desired.GetName())
}

// sorted makes plans repeatable.
func sorted[T any](byName map[string]T) (values []T) {
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		values = append(values, byName[name])
	}
	return values
}

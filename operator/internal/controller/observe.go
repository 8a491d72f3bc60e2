package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/pki"
	"kvstore/operator/internal/plan"
)

// observe returns nil if the cluster does not exist.
func (o *operator) observe(ctx context.Context, reader client.Reader, key client.ObjectKey) (*plan.State, error) {
	resource := &api.KvstoreCluster{}
	if err := o.live.Get(ctx, key, resource); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	cluster, err := o.builder(ctx, reader, resource)
	s := &plan.State{Cluster: cluster, DryRun: dryRun{o, ctx, cluster.Limits}}
	all := s.Selector("")
	err = errors.Join(err,
		list(ctx, reader, s.Namespace, all, &appsv1.StatefulSetList{}, &s.Sets),
		readClaims(ctx, reader, s),
		list(ctx, reader, s.Namespace, all, &appsv1.DeploymentList{}, &s.Agents),
		list(ctx, reader, s.Namespace, all, &batchv1.JobList{}, &s.Jobs),
		list(ctx, reader, s.Namespace, all, &corev1.PodList{}, &s.Pods),
		list(ctx, reader, s.Namespace, all, &corev1.ConfigMapList{}, &s.ConfigMaps),
		list(ctx, reader, s.Namespace, all, &corev1.SecretList{}, &s.Secrets),
		list(ctx, reader, s.Namespace, all, &corev1.ServiceList{}, &s.Services),
		list(ctx, reader, s.Namespace, all, &policyv1.PodDisruptionBudgetList{}, &s.Budgets),
		client.IgnoreNotFound(list(ctx, reader, s.Namespace, nil, &api.KvstoreRestoreList{}, &s.Restores)), // its definition may go first
		o.readUncached(ctx, s))
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(s.Restores, func(_ string, restore *api.KvstoreRestore) bool { return restore.ClusterName() != s.Name })
	maps.DeleteFunc(s.Sets, func(name string, _ *appsv1.StatefulSet) bool {
		return name != s.Name && name != s.SetName(objects.Learner)
	})
	s.Now = time.Now()
	examineNodes(ctx, s)
	findLeader(ctx, s)
	return s, nil
}

func readClaims(ctx context.Context, reader client.Reader, s *plan.State) error {
	err := list(ctx, reader, s.Namespace, nil, &corev1.PersistentVolumeClaimList{}, &s.Claims)
	s.ForeignClaims = map[string]*corev1.PersistentVolumeClaim{}
	for name, claim := range s.Claims {
		if labels.SelectorFromSet(s.Selector("server")).Matches(labels.Set(claim.Labels)) {
			continue
		}
		if delete(s.Claims, name); s.RoleOfClaim(name) != "" {
			s.ForeignClaims[name] = claim
		}
	}
	return err
}

// readUncached reads the objects that only some clusters need.
func (o *operator) readUncached(ctx context.Context, s *plan.State) error {
	for _, name := range s.AdoptedSecrets() {
		s.Secrets[name] = &corev1.Secret{}
		if err := o.live.Get(ctx, client.ObjectKey{Namespace: s.Namespace, Name: name}, s.Secrets[name]); apierrors.IsNotFound(err) {
			delete(s.Secrets, name)
		} else if err != nil {
			return err
		}
	}
	var err error
	if s.DeletionTimestamp != nil {
		s.DefinitionDeleted, err = o.isDefinitionDeleted(ctx, s.KvstoreCluster)
		return err
	}
	if s.Spec.TLS.IssuerRef != nil {
		s.Certificates, err = o.listOptional(ctx, s, objects.CertificateKind)
	}
	s.Extras = map[string]*unstructured.Unstructured{}
	for _, extra := range s.Cluster.Extras() {
		if extra.Desired != nil || slices.Contains(s.Status.Extras, extra.Kind) {
			found, failure := o.listOptional(ctx, s, extra.GroupVersionKind)
			s.Extras[extra.Kind], err = found[s.Name], errors.Join(err, failure)
		}
	}
	return err
}

// listOptional finds nothing if the kind is not installed or not allowed. The attempt to create such an object reports that.
func (o *operator) listOptional(ctx context.Context, s *plan.State, kind schema.GroupVersionKind) (found map[string]*unstructured.Unstructured, err error) {
	items := &unstructured.UnstructuredList{}
	items.SetGroupVersionKind(kind.GroupVersion().WithKind(kind.Kind + "List"))
	if err = list(ctx, o.live, s.Namespace, s.Selector(""), items, &found); meta.IsNoMatchError(err) || apierrors.IsForbidden(err) {
		return nil, nil
	}
	return found, client.IgnoreNotFound(err)
}

// connect uses the pod's address, because DNS lags behind a restart.
func connect(s *plan.State, pod string, user pki.Pair, cas []byte) *kvstore.Client {
	return kvstore.New(net.JoinHostPort(s.Pods[pod].Status.PodIP, strconv.Itoa(objects.HTTPPort)), user.ClientConfig(cas, s.Host(pod)))
}

func asRoot(s *plan.State, pod string) *kvstore.Client {
	root, cas := objects.Credentials(s.Secrets[s.SecretName(objects.Root)])
	return connect(s, pod, root, cas)
}

func examineNodes(ctx context.Context, s *plan.State) {
	s.Nodes, s.TrustNextCA = map[string]kvstore.Node{}, map[string]bool{}
	members, cas := objects.Credentials(s.Secrets[s.SecretName(objects.Members)])
	issued := s.Issued()
	hasNextCA := issued != nil && !members.IsValid(issued.CA, s.Now)
	var group sync.WaitGroup
	var mutex sync.Mutex
	for name, pod := range s.Pods {
		if pod.Labels[objects.ComponentLabel] != "server" || pod.Status.PodIP == "" {
			continue
		}
		group.Go(func() {
			server := asRoot(s, name)
			defer server.Close()
			node, trusts := server.Examine(ctx, name), false
			if hasNextCA && node.Responds {
				trial := connect(s, name, issued.Pairs[objects.Root], cas)
				defer trial.Close()
				trusts = trial.Get(ctx, "/livez/process", nil) == nil // an invalid certificate ends the handshake
			}
			mutex.Lock()
			defer mutex.Unlock()
			s.Nodes[name], s.TrustNextCA[name] = node, trusts
		})
	}
	group.Wait()
}

func findLeader(ctx context.Context, s *plan.State) {
	name := ""
	for candidate, node := range s.Nodes {
		if node.Synced && node.Status.Node.Role == "leader" && node.Status.Term > s.Nodes[name].Status.Term {
			name = candidate
		}
	}
	if name == "" {
		return
	}
	leader, status := asRoot(s, name), s.Nodes[name].Status
	defer leader.Close()
	var catalog struct {
		Keyspaces []kvstore.Keyspace
		Drained   []string
	}
	if !leader.HasCommitted(ctx, status) || status.FeatureLevel >= kvstore.KeyspacesLevel && leader.Get(ctx, "/keyspaces", &catalog) != nil {
		return
	}
	s.Leader, s.Drained = name, catalog.Drained
	s.Keyspaces = slices.DeleteFunc(catalog.Keyspaces, func(keyspace kvstore.Keyspace) bool { return keyspace.Name == "default" })
}

// session calls a cluster as root, for the resources that are attached to it. Its state has only agents, pods, ConfigMaps and Secrets.
type session struct{ plan.State }

func (o *operator) newSession(ctx context.Context, cluster objects.Cluster) (*session, error) {
	if !cluster.Status.Is(api.Available) {
		return nil, fmt.Errorf("the cluster %s is not available", cluster.Name)
	}
	return o.sessionOf(ctx, cluster)
}

func (o *operator) sessionOf(ctx context.Context, cluster objects.Cluster) (*session, error) {
	s := &session{plan.State{Cluster: cluster, DryRun: dryRun{o, ctx, cluster.Limits}}}
	return s, errors.Join(
		list(ctx, o, s.Namespace, s.Selector(""), &appsv1.DeploymentList{}, &s.Agents),
		list(ctx, o, s.Namespace, s.Selector(""), &corev1.PodList{}, &s.Pods),
		list(ctx, o, s.Namespace, s.Selector(""), &corev1.ConfigMapList{}, &s.ConfigMaps),
		list(ctx, o, s.Namespace, s.Selector(""), &corev1.SecretList{}, &s.Secrets))
}

// do tries the ready members until one responds that hosts the keyspace. The request must be safe to repeat.
func (s *session) do(ctx context.Context, method, path string, body map[string]any, result any) error {
	err := errors.New("no member is ready")
	for name, pod := range s.Pods {
		if ready, _ := objects.ReadySince(pod); !ready || pod.Labels[objects.ComponentLabel] != "server" {
			continue
		}
		server := asRoot(&s.State, name)
		err = server.Do(ctx, kvstore.Request{Method: method, Path: path, Body: body}, result)
		server.Close()
		if status := kvstore.StatusOf(err); err == nil || status/100 == 4 && status != http.StatusMisdirectedRequest {
			break
		}
	}
	return err
}

// agents returns the pods of a Deployment, and the problem of one of them.
func (s *session) agents(agent *appsv1.Deployment) (pods []*corev1.Pod, problem string) {
	problem = "see the log of the Deployment " + agent.Name
	for _, condition := range ptr.Deref(s.Agents[agent.Name], appsv1.Deployment{}).Status.Conditions {
		if condition.Type == appsv1.DeploymentReplicaFailure && condition.Status == corev1.ConditionTrue {
			problem = "Kubernetes refuses its pod: " + condition.Message
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Pods)) {
		if pod := s.Pods[name]; pod.Labels[objects.AgentLabel] == agent.Name && pod.DeletionTimestamp == nil {
			pods, problem = append(pods, pod), cmp.Or(objects.PodProblem(pod), problem)
		}
	}
	return pods, problem
}

// resumeAgent starts a stopped agent as it was, for the time in which it cannot get its spec.
func (o *operator) resumeAgent(ctx context.Context, s *session, agent *appsv1.Deployment) error {
	existing := s.Agents[agent.Name]
	if existing == nil || *existing.Spec.Replicas > 0 || existing.Labels[objects.ManagerLabel] != objects.Manager {
		return nil
	}
	existing.Spec.Replicas = agent.Spec.Replicas
	return o.Update(ctx, existing)
}

// checkRollout returns a rolloutError unless all pods of an agent are those of its spec.
func (s *session) checkRollout(agent *appsv1.Deployment) error {
	if !s.HasCheckedSpec() {
		return rolloutError{errors.New("the agent stays as it is until the cluster's settings have passed their check")}
	}
	existing := ptr.Deref(s.Agents[agent.Name], appsv1.Deployment{})
	status := existing.Status
	if status.ObservedGeneration >= max(existing.Generation, agent.Generation) && status.UpdatedReplicas == status.Replicas && status.ReadyReplicas > 0 {
		return nil
	}
	_, problem := s.agents(agent)
	return rolloutError{errors.New("waiting for the new agent: " + problem)}
}

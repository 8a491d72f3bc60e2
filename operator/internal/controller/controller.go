// Package controller connects the operator to Kubernetes and to the servers.
package controller

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/lru"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/plan"
)

// Servers send no events, so they are polled.
const (
	busyInterval = 2 * time.Second
	idleInterval = 10 * time.Second
	passTimeout  = 2 * time.Minute
)

// operator has what all controllers share.
type operator struct {
	client.Client // reads from the cache
	live          client.Reader
	events        record.EventRecorder
	equalPairs    *lru.Cache
	site
}

// Parts returns the kinds of objects that a cluster consists of. Except for claims, only those with the label of kvstore need to be cached.
func Parts() []client.Object {
	return []client.Object{
		&appsv1.StatefulSet{}, &appsv1.Deployment{}, &batchv1.Job{}, &batchv1.CronJob{}, &policyv1.PodDisruptionBudget{},
		&corev1.Pod{}, &corev1.ConfigMap{}, &corev1.Secret{}, &corev1.Service{},
	}
}

// Register adds all controllers to the manager.
func Register(manager ctrl.Manager, domain string) error {
	events, err := newRecorder(manager)
	if err != nil {
		return err
	}
	o := &operator{manager.GetClient(), manager.GetAPIReader(), events, lru.New(equalPairsMax), newSite(domain)}
	toCluster := handler.EnqueueRequestsFromMapFunc(func(_ context.Context, object client.Object) []ctrl.Request {
		name := object.GetLabels()[objects.InstanceLabel]
		if restore, ok := object.(*api.KvstoreRestore); ok {
			name = string(restore.Spec.Cluster)
		}
		if name == "" {
			return nil
		}
		return []ctrl.Request{{NamespacedName: client.ObjectKey{Namespace: object.GetNamespace(), Name: name}}}
	})
	clusters := controllerFor(manager, &api.KvstoreCluster{})
	for _, kind := range append(Parts(), &corev1.PersistentVolumeClaim{}, &api.KvstoreRestore{}) {
		clusters.Watches(kind, toCluster)
	}
	return errors.Join(
		clusters.Complete(reconcile.Func(o.reconcileCluster)),
		attachedFor(manager, &api.KvstoreBackup{}).Owns(&batchv1.Job{}).Complete(o.withScope(attached(o, api.Current, o.reconcileBackup))),
		attachedFor(manager, &api.KvstoreRestore{}).Owns(&batchv1.Job{}).Complete(attached(o, api.Complete, o.reconcileRestore)),
		attachedFor(manager, &api.KvstoreKeyspace{}).Complete(attached(o, api.Available, o.reconcileKeyspace)),
		attachedFor(manager, &api.KvstoreMirror{}).Complete(attached(o, api.Current, o.reconcileMirror)))
}

// newRecorder uses the core API, because a namespace's administrator cannot grant events.k8s.io. By default, it would drop and merge events.
func newRecorder(manager ctrl.Manager) (record.EventRecorder, error) {
	core, err := coreclient.NewForConfigAndClient(manager.GetConfig(), manager.GetHTTPClient())
	if err != nil {
		return nil, err
	}
	broadcaster := record.NewBroadcaster(record.WithCorrelatorOptions(record.CorrelatorOptions{BurstSize: 500, QPS: 1, MaxEvents: 500}))
	broadcaster.StartRecordingToSink(&coreclient.EventSinkImpl{Interface: core.Events("")})
	return broadcaster.NewRecorder(manager.GetScheme(), corev1.EventSource{Component: objects.Manager}), nil
}

// A pass can wait for silent members, which must not hold up the other clusters.
func controllerFor(manager ctrl.Manager, resource client.Object) *ctrl.Builder {
	return ctrl.NewControllerManagedBy(manager).
		For(resource, builder.OnlyMetadata, // a resource that cannot be decoded must not stop the cache
			builder.WithPredicates(predicate.Or(predicate.GenerationChangedPredicate{}, predicate.AnnotationChangedPredicate{}))).
		WithOptions(controller.Options{
			MaxConcurrentReconciles: 8, ReconciliationTimeout: passTimeout,
			RateLimiter: workqueue.NewTypedItemExponentialFailureRateLimiter[ctrl.Request](100*time.Millisecond, idleInterval),
		})
}

// attachedFor also reacts to the specs of the namespace's clusters, so that Ready does not outlast a start or a stop.
func attachedFor(manager ctrl.Manager, resource client.Object) *ctrl.Builder {
	toAll := handler.EnqueueRequestsFromMapFunc(func(ctx context.Context, cluster client.Object) (requests []ctrl.Request) {
		var all metav1.PartialObjectMetadataList
		all.SetGroupVersionKind(api.GroupVersion.WithKind(objects.Kind(resource) + "List"))
		_ = manager.GetClient().List(ctx, &all, client.InNamespace(cluster.GetNamespace())) // polling makes up for an error
		for _, item := range all.Items {
			requests = append(requests, ctrl.Request{NamespacedName: client.ObjectKeyFromObject(&item)})
		}
		return requests
	})
	return controllerFor(manager, resource).
		Watches(&api.KvstoreCluster{}, toAll, builder.OnlyMetadata, builder.WithPredicates(predicate.GenerationChangedPredicate{}))
}

type resourceObject interface {
	client.Object
	Conditions() *api.Conditioned
}

type attachedObject interface {
	resourceObject
	ClusterName() string
}

// rolloutError means that an agent of an earlier spec may still run. It makes only Ready false.
type rolloutError struct{ error }

// attached makes a controller for resources that refer to a cluster. Ready follows the condition, which an error of update makes false.
func attached[T attachedObject](o *operator, condition string, update func(context.Context, T, objects.Cluster) error) reconcile.Func {
	return func(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
		before := reflect.New(reflect.TypeFor[T]().Elem()).Interface().(T)
		if err := o.live.Get(ctx, request.NamespacedName, before); err != nil {
			return ctrl.Result{}, client.IgnoreNotFound(err)
		}
		if before.GetDeletionTimestamp() != nil {
			return ctrl.Result{}, nil
		}
		after, cluster := before.DeepCopyObject().(T), &api.KvstoreCluster{}
		status := after.Conditions()
		status.ObservedGeneration = after.GetGeneration()
		if main := status.Get(condition); status.Is(api.Complete) || status.Is(api.Failed) {
			if status.Get(api.Ready).ObservedGeneration == after.GetGeneration() {
				return ctrl.Result{}, nil // an ended restore needs no polling
			}
			status.Set(api.Ready, status.Is(condition), main.Reason, main.Message)
			return o.finish(ctx, before, after, false)
		}
		err := o.live.Get(ctx, client.ObjectKey{Namespace: request.Namespace, Name: after.ClusterName()}, cluster)
		isSuspended := cluster.Spec.Paused || cluster.Spec.Stopped
		var built objects.Cluster
		if err == nil && !isSuspended {
			if built, err = o.builder(ctx, o, cluster); err == nil {
				err = update(ctx, after, built)
			}
		}
		rollout, isRolling := errors.AsType[rolloutError](err)
		switch {
		case apierrors.IsConflict(err):
			return ctrl.Result{RequeueAfter: busyInterval}, nil
		case cluster.Spec.Paused:
			status.Set(condition, false, "Waiting", "spec.paused of the cluster stops all actions")
		case cluster.Spec.Stopped:
			status.Set(condition, false, plan.Stopped, "the cluster is stopped")
		case err != nil && !isRolling:
			status.Set(condition, false, "Waiting", err.Error())
		}
		if main := status.Get(condition); isRolling && status.Is(condition) {
			status.Set(api.Ready, false, "Updating", rollout.Error())
		} else {
			status.Set(api.Ready, status.Is(condition) || isSuspended && condition != api.Complete, main.Reason, main.Message)
		}
		return o.finish(ctx, before, after, !status.Is(api.Ready))
	}
}

// finish saves the status, and makes an event of each changed condition.
func (o *operator) finish(ctx context.Context, before, after resourceObject, isBusy bool, reported ...plan.Note) (ctrl.Result, error) {
	result := ctrl.Result{RequeueAfter: idleInterval}
	if isBusy {
		result.RequeueAfter = busyInterval
	}
	if equality.Semantic.DeepEqual(before, after) {
		return result, nil
	}
	if err := o.Status().Update(ctx, after); apierrors.IsConflict(err) {
		return ctrl.Result{RequeueAfter: busyInterval}, nil
	} else if err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	for _, now := range after.Conditions().Conditions {
		was, note := before.Conditions().Get(now.Type), plan.Note{Reason: now.Reason, Message: now.Message}
		// The messages of these repeat the problems of members, which the waits already have.
		isSummary := now.Type == api.Available || now.Type == api.Redundant || now.Reason == plan.QuorumLost
		if now.Type == api.Ready {
			continue // it repeats another condition
		}
		if was.Type == "" && now.Status == metav1.ConditionFalse && len(reported) > 0 {
			continue // a new cluster has nothing yet
		}
		if now.Message != "" && !slices.Contains(reported, note) && (now.Reason != was.Reason || now.Message != was.Message && !isSummary) {
			isWarning := now.Type == api.ActionNeeded || now.Reason == api.Failed || slices.Contains([]string{"Behind", "Lost", needsKey}, now.Reason)
			o.record(ctx, after, isWarning, "Observe", note)
			reported = append(reported, note)
		}
	}
	return result, nil
}

func (o *operator) record(ctx context.Context, resource client.Object, isWarning bool, kind string, note plan.Note) {
	severity, message := corev1.EventTypeNormal, api.Printable(note.Message)
	if isWarning {
		severity = corev1.EventTypeWarning
	}
	o.events.Event(resource, severity, note.Reason, message)
	ctrl.LoggerFrom(ctx).Info(message, "event", kind, "reason", note.Reason)
}

func (o *operator) acted(ctx context.Context, resource client.Object, reason, format string, args ...any) {
	o.record(ctx, resource, false, "Act", plan.Note{Reason: reason, Message: fmt.Sprintf(format, args...)})
}

func (o *operator) save(ctx context.Context, object client.Object) error {
	if object.GetResourceVersion() == "" {
		return o.Create(ctx, object)
	}
	return o.Update(ctx, object)
}

// ensure creates or updates an object of this owner.
func ensure[T client.Object](ctx context.Context, o *operator, owner client.Object, desired T) error {
	existing := reflect.New(reflect.TypeFor[T]().Elem()).Interface().(T)
	if err := o.live.Get(ctx, client.ObjectKeyFromObject(desired), existing); client.IgnoreNotFound(err) != nil {
		return err
	} else if err == nil && !metav1.IsControlledBy(existing, owner) && !objects.IsLeftover(existing) {
		return fmt.Errorf("the %s %s has another owner", objects.Kind(desired), desired.GetName())
	}
	if !objects.Replace(existing, desired) && !(dryRun{operator: o, ctx: ctx}).Differs(existing, desired) {
		return nil
	}
	if err := o.save(ctx, desired); err != nil {
		return err
	}
	o.acted(ctx, owner, "Configuring", "saving the %s %s, because it is missing, outdated or was changed", objects.Kind(desired), desired.GetName())
	return nil
}

// list reads the objects with these labels into a map by name.
func list[T client.Object](ctx context.Context, reader client.Reader, namespace string, selector map[string]string,
	items client.ObjectList, byName *map[string]T) error {
	*byName = map[string]T{}
	if err := reader.List(ctx, items, client.InNamespace(namespace), client.MatchingLabels(selector)); err != nil {
		return err
	}
	return meta.EachListItem(items, func(item runtime.Object) error {
		(*byName)[item.(T).GetName()] = item.(T)
		return nil
	})
}

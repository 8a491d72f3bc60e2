package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/plan"
)

// reconcileCluster performs at most one action. The cache only tells that there may be one: it is decided again on fresh objects.
func (o *operator) reconcileCluster(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	var state *plan.State
	var next plan.Plan
	for _, reader := range []client.Reader{o.Client, o.live} {
		var err error
		if state, err = o.observe(ctx, reader, request.NamespacedName); state == nil {
			return ctrl.Result{}, err
		}
		if next = plan.Next(state); len(next.Actions)+len(next.Needs) == 0 {
			break
		}
	}
	var done []plan.Note
	for _, action := range next.Actions {
		err := o.perform(ctx, state, action)
		if err == nil {
			o.record(ctx, state.KvstoreCluster, false, "Act", action.Note)
			done = append(done, action.Note)
			break
		}
		if apierrors.IsConflict(err) {
			return ctrl.Result{RequeueAfter: busyInterval}, nil
		}
		failure := plan.Note{Reason: action.Reason, Message: fmt.Sprintf("failed at %s: %v", action.Message, err)}
		switch {
		case meta.IsNoMatchError(err) && objects.Kind(action.Object) == objects.CertificateKind.Kind:
			action.RefusalReason, failure.Message = "CertificatesInvalid", "spec.tls.issuerRef needs cert-manager: "+err.Error()
		case meta.IsNoMatchError(err):
			action.RefusalReason, failure.Message = plan.Refused, "spec.monitoring needs the Prometheus operator: "+err.Error()
		case apierrors.IsAlreadyExists(err):
			action.RefusalReason = "ForeignCluster"
			failure.Message = fmt.Sprintf("the %s %s belongs to another installation: delete it, or choose another name for the cluster", objects.Kind(action.Object), action.Object.GetName())
		case apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err):
			action.RefusalReason = cmp.Or(action.RefusalReason, plan.Refused)
		}
		if action.RefusalReason != "" && isRefusal(err) {
			next.Needs = slices.Insert(next.Needs, 0, plan.Note{Reason: action.RefusalReason, Message: failure.Message})
		} else {
			next.Waits = slices.Insert(next.Waits, 0, failure)
		}
		if !isRefusal(err) {
			break // it may have happened
		}
	}
	next.Waits = slices.Concat(done, next.Waits)
	after := state.KvstoreCluster.DeepCopy()
	after.Status = next.Conclude()
	isBusy := len(done) > 0 || len(next.Needs) == 0 && !state.Spec.Paused && !after.Status.Is(api.Ready)
	return o.finish(ctx, state.KvstoreCluster, after, isBusy, done...)
}

// isRefusal reports whether an action has certainly had no effect.
func isRefusal(err error) bool {
	status := kvstore.StatusOf(err)
	if failure, ok := errors.AsType[*apierrors.StatusError](err); ok {
		status = int(failure.Status().Code)
	}
	return status/100 == 4 || meta.IsNoMatchError(err)
}

func (o *operator) perform(ctx context.Context, state *plan.State, action plan.Action) error {
	if action.Verb == plan.Call {
		leader := asRoot(state, cmp.Or(action.Node, state.Leader))
		defer leader.Close()
		return leader.Do(ctx, action.Request, nil)
	}
	object := action.Object
	unchanged := metav1.Preconditions{UID: new(object.GetUID()), ResourceVersion: new(object.GetResourceVersion())}
	switch action.Verb {
	case plan.Save:
		if err := o.save(ctx, object); !apierrors.IsAlreadyExists(err) {
			return err
		}
		return o.relabel(ctx, state, object)
	case plan.Patch:
		return o.patchMetadata(ctx, object)
	case plan.Evict:
		unchanged.ResourceVersion = nil // the eviction itself changes the pod's status
		return o.SubResource("eviction").Create(ctx, object, &policyv1.Eviction{DeleteOptions: &metav1.DeleteOptions{Preconditions: &unchanged}})
	case plan.Orphan:
		return o.Delete(ctx, object, client.Preconditions(unchanged), client.PropagationPolicy(metav1.DeletePropagationOrphan))
	default:
		return o.Delete(ctx, object, client.Preconditions(unchanged), client.PropagationPolicy(metav1.DeletePropagationBackground))
	}
}

// relabel makes an object visible again that has lost the cluster's labels. It returns AlreadyExists for that of another installation.
func (o *operator) relabel(ctx context.Context, state *plan.State, desired client.Object) error {
	existing := reflect.New(reflect.TypeOf(desired).Elem()).Interface().(client.Object)
	existing.GetObjectKind().SetGroupVersionKind(desired.GetObjectKind().GroupVersionKind())
	if err := o.live.Get(ctx, client.ObjectKeyFromObject(desired), existing); err != nil {
		return err
	}
	instance := cmp.Or(existing.GetLabels()[objects.InstanceLabel], state.Name)
	if !metav1.IsControlledBy(existing, state.KvstoreCluster) && (!objects.IsLeftover(existing) || instance != state.Name) {
		return apierrors.NewAlreadyExists(schema.GroupResource{}, desired.GetName())
	}
	existing.SetLabels(labels.Merge(existing.GetLabels(), desired.GetLabels()))
	return o.Update(ctx, existing)
}

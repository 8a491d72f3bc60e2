package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	api "kvstore/operator/api/v1alpha1"
)

// withScope settles which keyspaces a backup covers before next sees it, whatever the state of its cluster.
func (o *operator) withScope(next reconcile.Func) reconcile.Func {
	return func(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
		backup := &api.KvstoreBackup{}
		err := o.live.Get(ctx, request.NamespacedName, backup)
		if err == nil {
			err = o.settleScope(ctx, backup)
		}
		if err != nil {
			return ctrl.Result{}, client.IgnoreNotFound(err)
		}
		return next(ctx, request)
	}
}

func (o *operator) settleScope(ctx context.Context, backup *api.KvstoreBackup) error {
	if hasDefaultedKeyspace(backup) {
		patch := fmt.Appendf(nil, `{"metadata": {"resourceVersion": %q}, "spec": {"keyspace": null}}`, backup.ResourceVersion)
		patched := &api.KvstoreBackup{ObjectMeta: metav1.ObjectMeta{Namespace: backup.Namespace, Name: backup.Name}}
		if err := o.Patch(ctx, patched, client.RawPatch(types.MergePatchType, patch)); err != nil || patched.Spec.Keyspace != "" {
			return err // the earlier definition puts it back for as long as it is installed
		}
		backup = patched
		o.acted(ctx, backup, "Configuring", "removing spec.keyspace, because it was only a default: the backup covers all keyspaces")
	}
	scope := "all keyspaces"
	if only := backup.Spec.OnlyKeyspace(); only != "" {
		scope = "the keyspace " + string(only)
	}
	if backup.Status.Scope == scope {
		return nil
	}
	backup.Status.Scope = scope
	return o.Status().Update(ctx, backup)
}

// hasDefaultedKeyspace reports whether "keyspace: default" comes from the definition of version 0.3.0, which stored it in every backup.
// A backup with a scope has been judged before.
func hasDefaultedKeyspace(backup *api.KvstoreBackup) bool {
	if backup.Spec.Keyspace != "default" || backup.Status.Scope != "" {
		return false
	}
	// Only an apply records what its manifest had. Any other write also gets the defaults among its managed fields.
	var manifests [][]byte
	if applied := backup.Annotations[corev1.LastAppliedConfigAnnotation]; applied != "" {
		manifests = append(manifests, []byte(applied))
	}
	for _, entry := range backup.ManagedFields {
		if entry.Operation == metav1.ManagedFieldsOperationApply {
			manifests = append(manifests, entry.FieldsV1.GetRawBytes())
		}
	}
	// Without a record, the status tells whether the backup is older than this operator. In doubt, it is safer to back up too much.
	return !slices.ContainsFunc(manifests, namesKeyspace) && (len(manifests) > 0 || backup.Status.ObservedGeneration > 0)
}

func namesKeyspace(manifest []byte) bool {
	var fields struct {
		Spec    map[string]any `json:"spec"`
		Managed map[string]any `json:"f:spec"`
	}
	return json.Unmarshal(manifest, &fields) == nil && (fields.Spec["keyspace"] != nil || fields.Managed["f:keyspace"] != nil)
}

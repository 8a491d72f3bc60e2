package controller

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
)

// Every API server has noticed the deletion of a definition after this time.
const definitionDelay = 5 * time.Second

// patchMetadata leaves the spec alone. An update would rewrite it in Go's spelling, and take its fields from their manager.
func (o *operator) patchMetadata(ctx context.Context, resource client.Object) error {
	metadata := map[string]any{
		"resourceVersion": resource.GetResourceVersion(), "finalizers": resource.GetFinalizers(), "managedFields": resource.GetManagedFields(),
	}
	return o.Patch(ctx, resource, client.RawPatch(types.MergePatchType, []byte(objects.JSON(map[string]any{"metadata": metadata}))))
}

// isDefinitionDeleted reports whether a cluster is being deleted only because its definition is.
func (o *operator) isDefinitionDeleted(ctx context.Context, cluster *api.KvstoreCluster) (bool, error) {
	definition := &metav1.PartialObjectMetadata{TypeMeta: metav1.TypeMeta{APIVersion: "apiextensions.k8s.io/v1", Kind: "CustomResourceDefinition"}}
	err := o.live.Get(ctx, client.ObjectKey{Name: "kvstoreclusters." + api.Group}, definition)
	if !apierrors.IsForbidden(err) {
		return definition.DeletionTimestamp != nil, err
	}
	// No Role can grant that. But a definition that is being deleted refuses a new resource before it finds it invalid.
	time.Sleep(min(definitionDelay, time.Until(cluster.DeletionTimestamp.Add(definitionDelay))))
	err = o.Create(ctx, &api.KvstoreCluster{ObjectMeta: metav1.ObjectMeta{Namespace: cluster.Namespace, Name: cluster.Name}}, client.DryRunAll)
	switch {
	case apierrors.IsInvalid(err):
		return false, nil
	case apierrors.IsForbidden(err) || apierrors.IsMethodNotSupported(err):
		return true, nil
	default:
		return true, err
	}
}

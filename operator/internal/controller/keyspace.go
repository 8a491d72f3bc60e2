package controller

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
)

func (o *operator) reconcileKeyspace(ctx context.Context, resource *api.KvstoreKeyspace, cluster objects.Cluster) error {
	s, err := o.newSession(ctx, cluster)
	if err != nil {
		return err
	}
	spec, status := resource.Spec, &resource.Status
	name := cmp.Or(string(spec.Name), resource.Name)
	settings := map[string]any{"replicas": spec.Replicas, "keys_max": spec.KeysMax, "bytes_max": spec.BytesMax.Value()}
	var keyspace kvstore.Keyspace
	err = s.do(ctx, http.MethodGet, "/keyspaces/"+name, nil, &keyspace)
	staying := slices.DeleteFunc(keyspace.Replicas, func(replica kvstore.Replica) bool { return replica.State == "leaving" })
	switch isMissing := kvstore.StatusOf(err) == http.StatusNotFound; {
	case isMissing && status.ClusterID != "":
		status.Set(api.Available, false, "Lost", "the keyspace no longer exists: restore it, or create this resource again to get an empty one")
		return nil
	case isMissing:
		if err := o.checkMirrorsBegun(ctx, s); err != nil {
			return err
		}
		settings["name"] = name
		if err = s.do(ctx, http.MethodPost, "/keyspaces", settings, &keyspace); err == nil {
			o.acted(ctx, resource, "Creating", "creating the keyspace %s, because it does not exist", name)
		}
	case err == nil && (len(staying) != int(spec.Replicas) || keyspace.KeysMax != spec.KeysMax || keyspace.BytesMax != spec.BytesMax.Value()):
		// A standby has the quotas of its source, but its own replicas.
		if err = s.do(ctx, http.MethodPut, "/keyspaces/"+name, settings, nil); kvstore.IsStandby(err) {
			if err = nil; len(staying) == int(spec.Replicas) {
				break
			}
			err = s.do(ctx, http.MethodPut, "/keyspaces/"+name, map[string]any{"replicas": spec.Replicas}, nil)
		}
		if err == nil {
			o.acted(ctx, resource, "Configuring", "changing the keyspace %s, because it differs from the spec", name)
		}
	}
	if err != nil {
		return err
	}
	status.ClusterID, status.Leader, status.Keys, status.Bytes = keyspace.ClusterID, keyspace.Leader, keyspace.Keys, keyspace.Bytes
	reason := map[string]string{"ok": "Healthy", "moving": "Moving", "degraded": "Degraded"}[keyspace.Status]
	status.Set(api.Available, reason != "", cmp.Or(reason, "NoLeader"), "the keyspace is "+keyspace.Status)
	return nil
}

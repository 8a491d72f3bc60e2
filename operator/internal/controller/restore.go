package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/plan"
)

// reconcileRestore only plans and reports. The cluster's controller takes the steps, so that one writer changes a cluster.
func (o *operator) reconcileRestore(ctx context.Context, restore *api.KvstoreRestore, cluster objects.Cluster) error {
	stored := &corev1.ConfigMap{}
	if err := o.live.Get(ctx, client.ObjectKey{Namespace: cluster.Namespace, Name: cluster.IdentityName()}, stored); err != nil {
		return err
	}
	id, err := objects.ParseIdentity(stored)
	if err != nil {
		return err
	}
	status := &restore.Status
	hasBegun := id.Origin != nil && id.Origin.Restore == restore.UID
	progress, need := cluster.Status.Get(api.Progressing), cluster.Status.Get(api.ActionNeeded)
	switch {
	case hasBegun && id.ClusterID != "":
		status.ClusterID = id.ClusterID
		status.Set(api.Complete, true, api.Complete, "the new cluster has the id "+id.ClusterID+"; the old claims stay until you delete them")
	case hasBegun && need.Reason == "RestoreFailed":
		fail(status, "the previous cluster stays, because the restore has failed: "+need.Message)
	case restore.NeedsOutage() && cluster.Status.Is(api.Available) && !(hasBegun && id.Origin.Staged):
		// This is final, or the consent would wait for the next outage.
		fail(status, "nothing was changed, because the cluster has a quorum")
	case hasBegun:
		status.Set(api.Complete, false, "Restoring", progress.Message)
	case id.ClusterID == "":
		return errors.New("the cluster is still being created or restored")
	case status.Replaces != "" && status.Replaces != id.ClusterID:
		fail(status, "cluster "+status.Replaces+" has been replaced meanwhile")
	case restore.IsConfirmed():
		status.Set(api.Complete, false, "Confirmed", cmp.Or(progress.Message, need.Message))
	default:
		return o.planRestore(ctx, restore, cluster, id.ClusterID)
	}
	return nil
}

func fail(status *api.RestoreStatus, why string) {
	status.Set(api.Failed, true, api.Failed, why)
	status.Set(api.Complete, false, api.Failed, why)
}

func (o *operator) planRestore(ctx context.Context, restore *api.KvstoreRestore, cluster objects.Cluster, id string) error {
	status := &restore.Status
	if status.Replaces == "" {
		status.DuringOutage = !cluster.Status.Is(api.Available) || cluster.Status.Get(api.Available).LastTransitionTime.After(restore.CreationTimestamp.Time)
	}
	// Consent is for the plan that was shown, so its source never changes.
	isFirst := status.Source == ""
	if isFirst {
		status.Replaces, status.Survivors = id, cluster.Status.Survivors
	}
	describe := o.planFromBackup
	if restore.Spec.From.Survivors {
		describe = o.planFromSurvivors
	}
	summary, err := describe(ctx, restore, cluster)
	if err != nil {
		status.Set(api.Planned, false, "Waiting", err.Error())
		if restore.HasEnded() {
			return nil
		}
		return err
	}
	if isFirst && restore.Spec.From.Survivors && restore.Spec.Confirm != "" {
		fail(status, "nothing was changed, because spec.confirm was set before the plan had chosen a survivor: create the restore without it")
		return nil
	}
	switch {
	case cluster.Status.Is(api.Available):
		status.Newest = "the running cluster"
	case len(status.Survivors) > 0 && status.Survivors[0].Revision >= status.BackupRevision:
		status.Newest = status.Survivors[0].Name
	default:
		status.Newest = "backup"
	}
	summary += ". Writes after the restored state are lost. Newest source: " + status.Newest
	if !cluster.Status.Is(api.Available) {
		summary += fmt.Sprintf(". The cluster had reached at least revision %d", cluster.Status.Revision)
	}
	if names := cluster.Status.Keyspaces; len(names) > 0 {
		summary += ". These keyspaces are not restored, and stay on the old claims: " + strings.Join(names, ", ")
	}
	status.Set(api.Planned, true, api.Planned, summary)
	switch restore.Spec.Confirm {
	case id:
		status.Set(api.Complete, false, "Confirmed", "the restore begins")
	case "":
		status.Set(api.Complete, false, "NeedsConfirm", "to replace the cluster, set spec.confirm to "+id)
	default:
		status.Set(api.Complete, false, "WrongConfirm", "nothing changes, because spec.confirm is not the cluster's id "+id)
	}
	return nil
}

func (o *operator) planFromBackup(ctx context.Context, restore *api.KvstoreRestore, cluster objects.Cluster) (string, error) {
	from := restore.Spec.From.Backup
	periods, err := o.listForRestore(ctx, restore, cluster, from.Location, cmp.Or(from.ClusterID, restore.Status.Replaces))
	if err != nil {
		return "", err
	}
	first, last := periods[0], periods[len(periods)-1]
	span := fmt.Sprintf("the backup spans revisions %d to %d, from %s to %s",
		first.FirstRevision, last.LastRevision, first.From.UTC().Format(time.RFC3339), last.Until.UTC().Format(time.RFC3339))
	moment, isEarlier := "the newest state", false
	if from.Revision != 0 {
		moment, isEarlier = fmt.Sprint("revision ", from.Revision), from.Revision < first.FirstRevision
	} else if from.Until != "" {
		until, _ := time.Parse(time.RFC3339, from.Until)
		moment, isEarlier = "the state of "+from.Until, until.Add(time.Second).Before(first.From.Time)
	}
	// The Job finds the gaps, before any pod stops.
	if isEarlier && len(periods) < listedPeriodsMax || from.Revision > last.LastRevision {
		err := fmt.Errorf("cannot restore %s: %s", moment, span)
		fail(&restore.Status, err.Error()) // or it would begin when the backup reaches that revision
		return "", err
	}
	restore.Status.Source, restore.Status.BackupRevision = "backup", last.LastRevision
	return "restores " + moment + "; " + span, nil
}

// listForRestore lets its Job expire. That refreshes the plan, and releases the backup's claim.
func (o *operator) listForRestore(ctx context.Context, restore *api.KvstoreRestore, cluster objects.Cluster, at api.Location, id string) ([]api.Period, error) {
	job := cluster.ListJob(restore, at, id, nil)
	job.Spec.TTLSecondsAfterFinished = new(int32(120))
	return o.listPeriods(ctx, restore, job)
}

func (o *operator) planFromSurvivors(ctx context.Context, restore *api.KvstoreRestore, cluster objects.Cluster) (string, error) {
	status := &restore.Status
	if cluster.Status.Get(api.Available).Reason != plan.QuorumLost {
		return "", errors.New("the cluster has not been without a quorum for long enough")
	}
	if len(status.Survivors) == 0 {
		return "", errors.New("no member with data responds: repair one, or restore a backup")
	}
	status.Source = status.Survivors[0].Name
	summary := fmt.Sprintf("restores %s at revision %d, and the rest of its log", status.Source, status.Survivors[0].Revision)
	for _, member := range cluster.Status.Members {
		if !slices.ContainsFunc(status.Survivors, func(survivor api.Survivor) bool { return survivor.Name == member.Name }) {
			summary += "; " + member.Name + " is silent or empty"
		}
	}
	var backups map[string]*api.KvstoreBackup
	if err := list(ctx, o, restore.Namespace, nil, &api.KvstoreBackupList{}, &backups); err != nil {
		return "", err
	}
	for _, name := range slices.Sorted(maps.Keys(backups)) {
		if backups[name].Status.ClusterID != status.Replaces {
			continue
		}
		periods, err := o.listForRestore(ctx, restore, cluster, backups[name].Spec.To, status.Replaces)
		if err != nil { // the same disaster may have struck the backup
			return fmt.Sprintf("%s; not compared with the backup %s yet (%v)", summary, name, err), nil
		}
		status.BackupRevision = periods[len(periods)-1].LastRevision
		return fmt.Sprintf("%s; the backup %s reaches revision %d", summary, name, status.BackupRevision), nil
	}
	return summary, nil
}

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
	"kvstore/operator/internal/kvstore"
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
	obstacle := progress.Message
	if need.Reason == plan.Refused || need.Reason == plan.RecoveryRefused || need.Message != "" && !cluster.Status.Is(api.Progressing) {
		obstacle = need.Message
	}
	isRecovered := id.Recovery != nil && id.Recovery.Restore == restore.UID && id.Recovery.From != id.ClusterID
	switch {
	case isRecovered && len(id.Recovery.Keyspaces) == 0:
		status.ClusterID = id.ClusterID
		status.Set(api.Complete, true, api.Complete, "the recovered cluster has the id "+id.ClusterID+"; the lost members join once they have empty volumes")
	case hasBegun && id.ClusterID != "":
		status.ClusterID = id.ClusterID
		status.Set(api.Complete, true, api.Complete, "the new cluster has the id "+id.ClusterID+" and the claims "+id.ClaimName(cluster.Name)+"-*; the older ones stay until you delete them")
	case isRecovered:
		status.Set(api.Complete, false, "Restoring", obstacle)
	case hasBegun && need.Reason == "RestoreFailed":
		fail(status, "the previous cluster stays, because the restore has failed: "+need.Message)
	case restore.NeedsOutage() && cluster.Status.Is(api.Available) && !(hasBegun && id.Origin.Staged):
		// This is final, or the consent would wait for the next outage.
		fail(status, "nothing was changed, because the cluster has a quorum")
	case hasBegun:
		status.Set(api.Complete, false, "Restoring", obstacle)
	case id.ClusterID == "":
		return errors.New("the cluster is still being created or restored")
	case status.Replaces != "" && status.Replaces != id.ClusterID:
		fail(status, "cluster "+status.Replaces+" has been replaced meanwhile")
	case restore.IsConfirmed() && (need.Reason == plan.Refused || need.Reason == plan.RecoveryRefused):
		status.Set(api.Complete, false, need.Reason, need.Message)
	case restore.IsConfirmed():
		status.Set(api.Complete, false, "Confirmed", obstacle)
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
		// The start after a stop is not an outage.
		available, wasStopped := cluster.Status.Get(api.Available), status.Get(api.Complete).Reason == plan.Stopped
		if wasStopped && !cluster.Status.Is(api.Available) && available.Reason != plan.QuorumLost {
			status.Set(api.Complete, false, plan.Stopped, "waiting for the cluster to start")
			return nil
		}
		status.DuringOutage = !cluster.Status.Is(api.Available) || !wasStopped && available.LastTransitionTime.After(restore.CreationTimestamp.Time)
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
	if from, names := restore.Spec.From, cluster.Status.Keyspaces; len(names) > 0 && !from.InPlace && (from.Backup == nil || from.Backup.Keyspace != "") {
		summary += ". Unlike inPlace or a whole backup, this restores one keyspace. These stay on the old claims: " + strings.Join(names, ", ")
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
	from := restore.Spec.From.Backup.InCluster(restore.Status.Replaces, cluster.Status.Keyspaces)
	if from.AllKeyspaces && from.Revision != 0 {
		err := errors.New("cannot restore a revision, because each keyspace has its own: use until, or set keyspace")
		fail(&restore.Status, err.Error())
		return "", err
	}
	periods, err := o.listForRestore(ctx, restore, cluster, from)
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
	if from.Keyspace == "" {
		moment += " in all keyspaces of the backup"
	} else {
		moment += " in the keyspace " + string(from.Keyspace)
	}
	return "restores " + moment + "; " + span, nil
}

// listForRestore lets its Job expire. That refreshes the plan, and releases the backup's claim.
func (o *operator) listForRestore(ctx context.Context, restore *api.KvstoreRestore, cluster objects.Cluster, from *api.BackupSource) ([]api.Period, error) {
	job := cluster.ListJob(restore, from, nil)
	job.Spec.TTLSecondsAfterFinished = new(int32(120))
	return o.listPeriods(ctx, restore, cluster.Limits, job)
}

func (o *operator) planFromSurvivors(ctx context.Context, restore *api.KvstoreRestore, cluster objects.Cluster) (string, error) {
	status := &restore.Status
	if cluster.Status.Get(api.Available).Reason != plan.QuorumLost {
		return "", errors.New("the cluster has not been without a quorum for long enough")
	}
	if len(status.Survivors) == 0 {
		return "", errors.New("no member with data responds: repair one, or restore a backup")
	}
	var consequences string
	if restore.Spec.From.InPlace {
		var err error
		if consequences, err = o.planRecovery(ctx, restore, cluster); err != nil {
			return "", err
		}
	}
	status.Source = status.Survivors[0].Name
	summary := fmt.Sprintf("restores %s at revision %d, and the rest of its log%s", status.Source, status.Survivors[0].Revision, consequences)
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
		periods, err := o.listForRestore(ctx, restore, cluster, &api.BackupSource{Location: backups[name].Spec.To, ClusterID: status.Replaces})
		if err != nil { // the same disaster may have struck the backup
			return fmt.Sprintf("%s; not compared with the backup %s yet (%v)", summary, name, err), nil
		}
		status.BackupRevision = periods[len(periods)-1].LastRevision
		return fmt.Sprintf("%s; the backup %s reaches revision %d", summary, name, status.BackupRevision), nil
	}
	return summary, nil
}

// planRecovery gets the servers' own plan. The lost members are those that were silent or empty at first.
func (o *operator) planRecovery(ctx context.Context, restore *api.KvstoreRestore, cluster objects.Cluster) (string, error) {
	status := &restore.Status
	s, err := o.sessionOf(ctx, cluster)
	if err != nil || s.Pods[status.Survivors[0].Name] == nil {
		return "", cmp.Or(err, errors.New(status.Survivors[0].Name+" has no pod"))
	}
	survivor := asRoot(&s.State, status.Survivors[0].Name)
	defer survivor.Close()
	if status.Source == "" {
		var known kvstore.Status
		if err := survivor.Get(ctx, "/cluster/status?timeout=1s", &known); err != nil {
			return "", err
		}
		status.Lost = nil
		for _, member := range known.Members {
			if member.Role != "pending" && !slices.ContainsFunc(status.Survivors, func(one api.Survivor) bool { return one.Name == member.Name }) {
				status.Lost = append(status.Lost, member.Name)
			}
		}
	}
	var result struct {
		WithoutQuorum   []string `json:"without_quorum"`
		WithoutReplicas []string `json:"without_replicas"`
	}
	if err := survivor.Do(ctx, plan.RecoveryRequest(restore, true), &result); err != nil {
		return "", fmt.Errorf("the servers refuse a recovery in place: %w", err)
	}
	status.Keyspaces = slices.DeleteFunc(result.WithoutQuorum, func(name string) bool { return slices.Contains(result.WithoutReplicas, name) })
	text := "; the volumes of " + strings.Join(status.Lost, ", ") + " can never rejoin"
	if len(status.Keyspaces) > 0 {
		text += "; these keyspaces are recovered from their survivors too: " + strings.Join(status.Keyspaces, ", ")
	}
	if len(result.WithoutReplicas) > 0 {
		text += "; these keyspaces have no replica left, and need a backup: " + strings.Join(result.WithoutReplicas, ", ")
	}
	return text, nil
}

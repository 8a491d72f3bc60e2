package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/plan"
)

// A backup or a standby that is further behind than this, beyond its own interval, is not current.
const lagMax = 30 * time.Second

func (o *operator) reconcileBackup(ctx context.Context, backup *api.KvstoreBackup, cluster objects.Cluster) error {
	s, err := o.newSession(ctx, cluster)
	if err != nil {
		return err
	}
	keep, sharers, rival, err := o.retention(ctx, backup)
	if err != nil {
		return err
	}
	if err := errors.Join(o.prepareBackup(ctx, s, backup), o.createClaim(ctx, s, backup)); err != nil {
		return err
	}
	agent, verifier := s.BackupAgent(backup, keep, s.Secrets[s.SecretName(objects.Backup)]), s.VerifyJob(backup)
	if s.HasCheckedSpec() && (rival == "" || s.Agents[agent.Name] != nil) { // a wrong image must not stop the backup
		if err := errors.Join(ensure(ctx, o, backup, agent), ensure(ctx, o, backup, verifier)); err != nil {
			return err
		}
	} else if err := o.resumeAgent(ctx, s, agent); err != nil {
		return err
	}
	if rival != "" {
		return fmt.Errorf("the backup %s has the same location, and only one of the two is encrypted: choose another location", rival)
	}
	if err := o.describeVerification(ctx, s, backup, verifier); err != nil {
		return err
	}
	keyspaces, success := []string{""}, "the agent stores the changes"
	if backup.Spec.AllKeyspaces {
		keyspaces, success = append([]string{"default"}, s.Status.Keyspaces...), success+" of all keyspaces"
		for _, name := range s.Status.Keyspaces { // one that refuses must not stop the others
			err = cmp.Or(err, o.createAgentUser(ctx, s, backup, "/keyspaces/"+name))
		}
	} else if len(s.Status.Keyspaces) > 0 {
		success += " of the keyspace " + string(backup.Spec.Keyspace) + "; allKeyspaces would add the others"
	}
	if len(sharers) > 0 {
		success += "; it shares its files with " + strings.Join(sharers, ", ") + ", so a file stays while any of them keeps it"
	}
	pods, problem := s.agents(agent)
	if err != nil {
		problem = err.Error()
	}
	return cmp.Or(o.describeBackup(ctx, s, backup, oldestTimes(ctx, pods, keyspaces), problem, success), s.checkRollout(agent))
}

func (o *operator) describeBackup(ctx context.Context, s *session, backup *api.KvstoreBackup, times backupTimes, problem, success string) error {
	status := &backup.Status
	if !times.base.IsZero() {
		status.Newest = &metav1.Time{Time: times.newest}
	}
	if times.keyspace != "" {
		problem = "the keyspace " + times.keyspace + ": " + problem
	}
	switch {
	case status.Newest == nil || times.base.IsZero() && times.isActive:
		status.Set(api.Current, false, "Starting", "waiting for the first base: "+problem)
	case time.Since(status.Newest.Time) > 2*backup.Spec.Changes.Value()+lagMax:
		status.Set(api.Current, false, "Behind", "the agent does not store the changes: "+problem)
	case !times.base.IsZero():
		// Only a base begins a period.
		job := s.ListJob(backup, backup.Spec.To, status.ClusterID, []int64{times.firstBase.Unix(), time.Now().Unix() / 3600})
		periods, err := o.listPeriods(ctx, backup, s.Limits, job)
		if err == nil {
			status.Periods = periods
		} else if status.Periods == nil || !errors.Is(err, errListing) {
			return err
		}
		status.Set(api.Current, true, "Current", success)
	}
	return nil
}

func (o *operator) createClaim(ctx context.Context, s *session, backup *api.KvstoreBackup) error {
	if backup.Spec.ClaimSize == nil {
		return nil
	}
	claim := s.BackupClaim(backup)
	if err := o.live.Get(ctx, client.ObjectKeyFromObject(claim), &corev1.PersistentVolumeClaim{}); !apierrors.IsNotFound(err) {
		return err
	}
	if err := o.Create(ctx, claim); err != nil {
		return err
	}
	o.acted(ctx, backup, "Configuring", "creating the claim %s, because it does not exist", claim.Name)
	return nil
}

// prepareBackup learns the id of the keyspace, and creates the agent's user there.
func (o *operator) prepareBackup(ctx context.Context, s *session, backup *api.KvstoreBackup) error {
	var mirrors map[string]*api.KvstoreMirror
	if err := list(ctx, o, s.Namespace, nil, &api.KvstoreMirrorList{}, &mirrors); err != nil {
		return err
	}
	for _, mirror := range mirrors {
		if mirror.ClusterName() == s.Name && mirror.Status.Role == "" && backup.Status.ClusterID == "" {
			return fmt.Errorf("the mirror %s must begin first, because it needs an empty cluster", mirror.Name)
		}
	}
	prefix, keyspace := "", kvstore.Keyspace{ClusterID: s.Status.ClusterID}
	if backup.Spec.Keyspace != "default" {
		prefix = "/keyspaces/" + string(backup.Spec.Keyspace)
		if err := s.do(ctx, http.MethodGet, prefix, nil, &keyspace); err != nil {
			return err
		}
	}
	if status := &backup.Status; status.ClusterID != keyspace.ClusterID {
		status.ClusterID, status.Newest, status.Periods = keyspace.ClusterID, nil, nil
	}
	return o.createAgentUser(ctx, s, backup, prefix)
}

func (o *operator) createAgentUser(ctx context.Context, s *session, backup *api.KvstoreBackup, prefix string) error {
	const name = string(objects.Backup)
	if err := s.do(ctx, http.MethodGet, prefix+"/auth/users/"+name, nil, nil); kvstore.StatusOf(err) != http.StatusNotFound {
		return err
	}
	role := map[string]any{"capabilities": []string{"backup"}, "permissions": []map[string]any{
		{"all": true, "access": []string{"read"}}, {"prefix": "_kvstore/backup/", "access": []string{"read", "write"}},
	}}
	err := s.do(ctx, http.MethodPut, prefix+"/auth/roles/"+name, role, nil)
	if err == nil {
		err = s.do(ctx, http.MethodPut, prefix+"/auth/users/"+name, map[string]any{"roles": []string{name}}, nil)
	}
	if err != nil {
		return fmt.Errorf("cannot create the user %s: %w", name, err)
	}
	o.acted(ctx, backup, "Configuring", "creating the user %s, because the agent needs it", name)
	return nil
}

func (o *operator) describeVerification(ctx context.Context, s *session, backup *api.KvstoreBackup, verifier *batchv1.CronJob) error {
	var jobs map[string]*batchv1.Job
	if err := list(ctx, o, s.Namespace, verifier.Spec.JobTemplate.Labels, &batchv1.JobList{}, &jobs); err != nil {
		return err
	}
	var last objects.Outcome
	var at time.Time
	for _, job := range jobs {
		if objects.LacksPod(job, time.Now()) {
			if err := s.DryRun.Refusal([]client.Object{objects.JobPod(job)}, nil); err != nil {
				backup.Status.Set(api.Verified, false, plan.Refused, "the trial restore cannot start, because Kubernetes refuses "+err.Error())
				return nil
			}
		}
		if outcome := objects.OutcomeOf(job, s.Pods); (outcome.Succeeded || outcome.Failed) && job.CreationTimestamp.After(at) {
			last, at = outcome, job.CreationTimestamp.UTC()
		}
	}
	switch {
	case last.Succeeded:
		backup.Status.Set(api.Verified, true, "Verified", "a trial restore at "+at.Format(time.RFC3339)+" had every key")
	case last.Failed:
		backup.Status.Set(api.Verified, false, api.Failed, "the trial restore has failed: "+last.Message)
	default:
		backup.Status.Set(api.Verified, false, "Scheduled", "the CronJob "+verifier.Name+" has not restored this backup yet")
	}
	return nil
}

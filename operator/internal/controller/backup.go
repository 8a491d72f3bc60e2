package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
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

// needsKey is the reason of Current for a backup that would store an encrypted cluster as plaintext.
const needsKey = "NeedsKey"

func (o *operator) reconcileBackup(ctx context.Context, backup *api.KvstoreBackup, cluster objects.Cluster) error {
	s, err := o.newSession(ctx, cluster)
	if err != nil {
		return err
	}
	keep, sharers, rival, err := o.retention(ctx, backup)
	if err != nil {
		return err
	}
	err = o.prepareBackup(ctx, s, backup)
	if backup.Spec.ClaimSize != nil {
		err = errors.Join(err, o.createClaim(ctx, backup, s.BackupClaim(backup)))
	}
	if err != nil {
		return err
	}
	agent, verifier := s.BackupAgent(backup, keep, s.Secrets[s.SecretName(objects.Backup)]), s.VerifyJob(backup)
	if s.Spec.Encryption != nil && backup.Spec.KeySecretName == "" && !backup.Spec.AllowPlaintext {
		return o.refusePlaintext(ctx, s, backup, agent)
	}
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
	keyspaces, success := []string{""}, "the agent stores the changes of "+backup.Status.Scope
	if backup.Spec.OnlyKeyspace() == "" {
		keyspaces = append([]string{"default"}, s.Status.Keyspaces...)
		err = o.widenAgentRole(ctx, s, backup)
		// Only a separate keyspace needs a user of its own. One that refuses must not stop the others.
		for _, name := range s.Status.Keyspaces {
			err = cmp.Or(err, o.createAgentUser(ctx, s, backup, "/keyspaces/"+name))
		}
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

// refusePlaintext lets an existing agent run until its image changes, so that an upgrade of the operator alone ends no backup.
func (o *operator) refusePlaintext(ctx context.Context, s *session, backup *api.KvstoreBackup, agent *appsv1.Deployment) error {
	const remedy = ", because the cluster is encrypted: set keySecretName, or allowPlaintext to store its values in the clear"
	existing := s.Agents[agent.Name]
	if existing == nil || !metav1.IsControlledBy(existing, backup) {
		backup.Status.Set(api.Current, false, needsKey, "nothing is backed up"+remedy)
		return nil
	}
	backup.Status.Set(api.Current, false, needsKey, "the earlier agent gets no changes, and stops with the next image"+remedy)
	if !s.HasCheckedSpec() || existing.Spec.Template.Spec.Containers[0].Image == agent.Spec.Template.Spec.Containers[0].Image {
		return o.resumeAgent(ctx, s, agent)
	}
	return client.IgnoreNotFound(o.Delete(ctx, existing))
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
	case times.keysDiffer:
		status.Set(api.Current, false, "KeyConflict", "another backup in the location has another key: give both the same, or set spec.replaces if it has ended")
	case !times.base.IsZero():
		// Only a base begins a period.
		from := &api.BackupSource{Location: backup.Spec.To, ClusterID: status.ClusterID}
		job := s.ListJob(backup, from, []int64{times.firstBase.Unix(), time.Now().Unix() / 3600})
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

func (o *operator) createClaim(ctx context.Context, resource client.Object, claim *corev1.PersistentVolumeClaim) error {
	if err := o.live.Get(ctx, client.ObjectKeyFromObject(claim), &corev1.PersistentVolumeClaim{}); !apierrors.IsNotFound(err) {
		return err
	}
	if err := o.Create(ctx, claim); err != nil {
		return err
	}
	o.acted(ctx, resource, "Configuring", "creating the claim %s, because it does not exist", claim.Name)
	return nil
}

// prepareBackup learns the id of the keyspace, and creates the agent's user there.
func (o *operator) prepareBackup(ctx context.Context, s *session, backup *api.KvstoreBackup) error {
	if backup.Status.ClusterID == "" {
		if err := o.checkMirrorsBegun(ctx, s); err != nil {
			return err
		}
	}
	prefix, keyspace := "", kvstore.Keyspace{ClusterID: s.Status.ClusterID}
	if name := cmp.Or(backup.Spec.Keyspace, "default"); name != "default" {
		prefix = "/keyspaces/" + string(name)
		if err := s.do(ctx, http.MethodGet, prefix, nil, &keyspace); err != nil {
			return err
		}
	}
	if status := &backup.Status; status.ClusterID != keyspace.ClusterID {
		status.ClusterID, status.Newest, status.Periods = keyspace.ClusterID, nil, nil
	}
	return o.createAgentUser(ctx, s, backup, prefix)
}

// widenAgentRole gives the agent's user its rights in all present and future keyspaces. A standby gets the role from its source.
func (o *operator) widenAgentRole(ctx context.Context, s *session, backup *api.KvstoreBackup) error {
	if s.Status.FeatureLevel < kvstore.IdentityLevel {
		return nil
	}
	const path = "/auth/roles/" + string(objects.Backup)
	var role struct {
		IsClusterWide bool `json:"cluster_wide"`
	}
	if err := s.do(ctx, http.MethodGet, path, nil, &role); err != nil || role.IsClusterWide {
		return err
	}
	if err := s.do(ctx, http.MethodPut, path, map[string]any{"exists": true, "cluster_wide": true}, nil); err != nil {
		if kvstore.IsStandby(err) {
			return nil
		}
		return fmt.Errorf("cannot make the role %s cluster-wide: %w", objects.Backup, err)
	}
	o.acted(ctx, backup, "Configuring", "making the role %s cluster-wide, because the agent backs up all keyspaces", objects.Backup)
	return nil
}

func (o *operator) createAgentUser(ctx context.Context, s *session, backup *api.KvstoreBackup, prefix string) error {
	const name = string(objects.Backup)
	var user struct {
		IsClusterUser bool `json:"cluster_user"`
		Roles         []string
	}
	err := s.do(ctx, http.MethodGet, prefix+"/auth/users/"+name, nil, &user)
	if lacksRole := user.IsClusterUser && len(user.Roles) == 0; !lacksRole && kvstore.StatusOf(err) != http.StatusNotFound {
		return err
	}
	role := map[string]any{"capabilities": []string{"backup"}, "permissions": []map[string]any{
		{"all": true, "access": []string{"read"}}, {"prefix": "_kvstore/backup/", "access": []string{"read", "write"}},
	}}
	err = s.do(ctx, http.MethodPut, prefix+"/auth/roles/"+name, role, nil)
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

package controller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
)

// A backup or a standby that is further behind than this, beyond its own interval, is not current.
const lagMax = 30 * time.Second

func (o *operator) reconcileBackup(ctx context.Context, backup *api.KvstoreBackup, cluster objects.Cluster) error {
	s, err := o.newSession(ctx, cluster)
	if err != nil {
		return err
	}
	if err := errors.Join(o.prepareBackup(ctx, s, backup), o.createClaim(ctx, s, backup)); err != nil {
		return err
	}
	agent, verifier := s.BackupAgent(backup, s.Secrets[s.SecretName(objects.Backup)]), s.VerifyJob(backup)
	if s.HasCheckedSpec() { // a wrong image must not stop the backup
		if err := errors.Join(ensure(ctx, o, backup, agent), ensure(ctx, o, backup, verifier)); err != nil {
			return err
		}
	}
	if err := o.describeVerification(ctx, s, backup, verifier); err != nil {
		return err
	}
	status := &backup.Status
	pods, problem := s.agents(agent)
	var base time.Time
	for _, pod := range pods {
		if times := readTimes(ctx, pod); times.base.After(base) {
			base, status.Newest = times.base, &metav1.Time{Time: times.newest}
		}
	}
	switch {
	case status.Newest == nil:
		status.Set(api.Current, false, "Starting", "waiting for the first base: "+problem)
	case time.Since(status.Newest.Time) > 2*backup.Spec.Changes.Value()+lagMax:
		status.Set(api.Current, false, "Behind", "the agent does not store the changes: "+problem)
	case !base.IsZero():
		// Only a base begins a period.
		periods, err := o.listPeriods(ctx, backup, s.ListJob(backup, backup.Spec.To, status.ClusterID, []int64{base.Unix(), time.Now().Unix() / 3600}))
		if err == nil {
			status.Periods = periods
		} else if status.Periods == nil || !errors.Is(err, errListing) {
			return err
		}
		status.Set(api.Current, true, "Current", "the agent stores the changes")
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

type backupTimes struct{ base, newest time.Time }

var metricsClient = http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

// readTimes returns zero unless the pod is an active agent with a base. It reads the metrics, because a standby has no status key.
func readTimes(ctx context.Context, pod *corev1.Pod) backupTimes {
	address := net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(objects.MetricsPort))
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil || pod.Status.PodIP == "" {
		return backupTimes{}
	}
	response, err := metricsClient.Do(request)
	if err != nil {
		return backupTimes{}
	}
	defer response.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(io.LimitReader(response.Body, 1<<20))
	gauge := func(name string) (value int64) {
		for _, metric := range families["kvstore_backup_"+name].GetMetric() {
			value = int64(metric.GetGauge().GetValue())
		}
		return value
	}
	base := gauge("base_timestamp_seconds")
	if err != nil || gauge("active") == 0 || base == 0 {
		return backupTimes{}
	}
	return backupTimes{time.Unix(base, 0), time.Unix(max(base, gauge("changes_timestamp_seconds")), 0)}
}

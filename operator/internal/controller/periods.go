package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/quota"
)

// The client omits older periods.
const listedPeriodsMax = 25

var errListing = errors.New("listing the backup")

// listPeriods runs a ListJob in place of the owner's earlier one. It returns errListing until that ends, and then at least one period.
func (o *operator) listPeriods(ctx context.Context, owner client.Object, limits quota.Limits, desired *batchv1.Job) ([]api.Period, error) {
	var jobs map[string]*batchv1.Job
	var pods map[string]*corev1.Pod
	if err := errors.Join(
		list(ctx, o, desired.Namespace, desired.Labels, &batchv1.JobList{}, &jobs),
		list(ctx, o, desired.Namespace, desired.Spec.Template.Labels, &corev1.PodList{}, &pods)); err != nil {
		return nil, err
	}
	remove := func(job *batchv1.Job) error {
		return client.IgnoreNotFound(o.Delete(ctx, job, client.PropagationPolicy(metav1.DeletePropagationBackground)))
	}
	for name, job := range jobs {
		if name != desired.Name && metav1.IsControlledBy(job, owner) {
			return nil, cmp.Or(remove(job), errListing)
		}
	}
	job := jobs[desired.Name]
	if job == nil || objects.LacksPod(job, time.Now()) {
		if err := (dryRun{o, ctx, limits}).Refusal([]client.Object{objects.JobPod(desired)}, nil); err != nil {
			return nil, fmt.Errorf("%w: Kubernetes refuses %w", errListing, err)
		}
	}
	if job == nil {
		return nil, cmp.Or(client.IgnoreAlreadyExists(o.Create(ctx, desired)), errListing)
	}
	outcome := objects.OutcomeOf(job, pods)
	if periods := parsePeriods(outcome.Message); outcome.Succeeded && len(periods) > 0 {
		return periods, nil
	}
	switch {
	case !outcome.Succeeded && !outcome.Failed:
		return nil, fmt.Errorf("%w: %s", errListing, outcome.Message)
	case time.Since(job.CreationTimestamp.Time) > time.Minute: // try again
		return nil, cmp.Or(remove(job), errListing)
	case outcome.Failed:
		return nil, errors.New("cannot list the backup: " + outcome.Message)
	default:
		return nil, fmt.Errorf("%w: it shows no base", errListing)
	}
}

func parsePeriods(text string) (periods []api.Period) {
	var listed []map[string]int64
	if json.Unmarshal([]byte(text), &listed) != nil {
		return nil
	}
	// A status has whole seconds, and each of them must be inside the period.
	for _, period := range listed {
		from := (period["first_time_ms"] + 999) / 1000
		periods = append(periods, api.Period{
			From: metav1.Unix(from, 0), Until: metav1.Unix(max(from, period["last_time_ms"]/1000), 0),
			FirstRevision: period["first_revision"], LastRevision: period["last_revision"],
		})
	}
	return periods
}

package objects

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
)

func (p *pod) jobSpec(retries int32) batchv1.JobSpec {
	p.Spec.RestartPolicy = corev1.RestartPolicyNever
	return batchv1.JobSpec{
		BackoffLimit: &retries, Template: p.PodTemplateSpec,
		PodReplacementPolicy: new(batchv1.Failed),                                        // two pods must not write to one volume
		CompletionMode:       new(batchv1.IndexedCompletion), Completions: new(int32(1)), // see EndJob
	}
}

// job is named after its pod, so the result for other inputs is never taken for its own.
func (c Cluster) job(owner client.Object, p *pod, salt any) *batchv1.Job {
	name := fmt.Sprintf("%s-%s-%s", owner.GetName(), p.Labels[ComponentLabel], Hash(owner.GetUID(), p.PodTemplateSpec, salt))
	return &batchv1.Job{ObjectMeta: c.Owned(owner, name), Spec: p.jobSpec(1)}
}

// CheckJob runs --check-config in the image of the spec. A failed one expires, and is then tried again.
func (c Cluster) CheckJob() *batchv1.Job {
	p := c.serverPod("check", c.PodName(Voter, 0), c.CheckFile())
	p.main.Args = append(p.main.Args, "--check-config")
	c.placeForCheck(p)
	job := c.job(c.KvstoreCluster, p, nil)
	job.Spec.TTLSecondsAfterFinished = new(int32(300))
	return job
}

// RestoreJob puts the data of the origin on the volume of the first member.
func (c Cluster) RestoreJob(id Identity) *batchv1.Job {
	var p *pod
	if from := id.Origin.Backup; from != nil {
		p = c.backupPod("restore", from.Location, from.KeySecretName, true)
		p.flag("cluster", from.ClusterID)
		p.flag("until", from.Until)
		p.flag("revision", from.Revision)
		p.flag("keyspace", from.Keyspace)
		p.flag("all-keyspaces", from.AllKeyspaces || len(from.SkipKeyspaces) > 0)
		for _, name := range from.SkipKeyspaces {
			p.flag("skip-keyspace", name)
		}
	} else {
		p = c.salvagePod(id)
	}
	p.flag("data-dir", p.mountClaim("new", id.ClaimName(c.PodName(Voter, 0)), false)+dataFolder)
	p.flag("revision-gap", id.Origin.RevisionGap)
	p.main.Args = append(p.main.Args, "--force") // replaces only the files of an earlier attempt
	c.placeLikeMember(p)                         // this pod decides where the volume is
	return c.job(c.KvstoreCluster, p, id.Origin.Restore)
}

func (c Cluster) salvagePod(id Identity) *pod {
	const snapshot = "/tmp/survivor.snapshot"
	p := c.newPod("restore", "kvstore-server", "--salvage="+snapshot, "--salvage-keyspace=default", "--node-id="+id.Origin.Survivor)
	p.flag("data-dir", p.mountClaim("old", id.Previous.ClaimName(id.Origin.Survivor), true)+dataFolder)
	key := ""
	if secret := c.restoreKey(id); secret != "" {
		key = p.mountKey("encryption", secret)
		p.flag("set", "encryption.key=file:"+key)
	}
	p.main.Resources = c.memberResources()
	p.Spec.InitContainers = []corev1.Container{*p.main.DeepCopy()}
	p.Spec.InitContainers[0].Name = "kvstore-salvage"
	p.main.Command, p.main.Args = []string{"kvstore-client"}, []string{"snapshot", "restore", snapshot}
	p.flag("key-file", key)
	return p
}

const outcomeAnnotation = api.Group + "/outcome"

// Outcome is the state of a Job.
type Outcome struct {
	Succeeded, Failed bool
	// The termination message after a success, or else the problem.
	Message string
}

// OutcomeOf looks for the pods of the job among these.
func OutcomeOf(job *batchv1.Job, pods map[string]*corev1.Pod) (outcome Outcome) {
	if json.Unmarshal([]byte(job.Annotations[outcomeAnnotation]), &outcome) == nil {
		return outcome
	}
	for _, condition := range job.Status.Conditions {
		if condition.Status == corev1.ConditionTrue {
			outcome.Succeeded = outcome.Succeeded || condition.Type == batchv1.JobComplete
			outcome.Failed = outcome.Failed || condition.Type == batchv1.JobFailed
		}
	}
	outcome.Message = "see the events of the Job " + job.Name
	for _, name := range slices.Sorted(maps.Keys(pods)) {
		pod := pods[name]
		if !metav1.IsControlledBy(pod, job) {
			continue
		}
		// An injected sidecar can keep the pod from ending.
		for _, status := range pod.Status.ContainerStatuses {
			if exit := status.State.Terminated; status.Name == "kvstore" && exit != nil && exit.ExitCode == 0 {
				return Outcome{Succeeded: true, Message: exit.Message}
			}
		}
		outcome.Message = cmp.Or(PodProblem(pod), "its pod is running")
	}
	return outcome
}

// JobPod is the pod that the Job would create.
func JobPod(job *batchv1.Job) *corev1.Pod { return PodOf(job.Namespace, job.Name, job.Spec.Template) }

// LacksPod reports whether a Job should have got a pod by now.
func LacksPod(job *batchv1.Job, now time.Time) bool {
	status := job.Status
	return len(status.Conditions) == 0 && status.Active+ptr.Deref(status.Terminating, 0) == 0 &&
		now.Sub(job.CreationTimestamp.Time) > 10*time.Second
}

// EndJob returns nil unless a sidecar outlives the program of the Job. Saving the result ends the Job, and keeps its outcome.
func EndJob(job *batchv1.Job, pods map[string]*corev1.Pod) *batchv1.Job {
	for _, pod := range pods {
		exit := LastExit(pod)
		if !metav1.IsControlledBy(pod, job) || exit == nil || job.Annotations[outcomeAnnotation] != "" ||
			!slices.ContainsFunc(pod.Status.ContainerStatuses, isRunningSidecar) || slices.ContainsFunc(pod.Status.ContainerStatuses, isUnfinished) {
			continue
		}
		outcome, job := Outcome{Succeeded: true, Message: exit.Message}, job.DeepCopy()
		if exit.ExitCode != 0 {
			outcome = Outcome{Failed: true, Message: PodProblem(pod)}
			metav1.SetMetaDataAnnotation(&job.ObjectMeta, api.Group+"/log", exit.Message) // Kubernetes deletes the pod
		}
		metav1.SetMetaDataAnnotation(&job.ObjectMeta, outcomeAnnotation, JSON(outcome))
		if outcome.Succeeded && ptr.Equal(job.Spec.CompletionMode, new(batchv1.IndexedCompletion)) {
			job.Spec.Completions, job.Spec.Parallelism = new(int32(0)), new(int32(0)) // Kubernetes then calls it complete
		} else {
			job.Spec.ActiveDeadlineSeconds = new(int64(1))
		}
		return job
	}
	return nil
}

func isRunningSidecar(status corev1.ContainerStatus) bool {
	return status.Name != "kvstore" && status.State.Running != nil
}

func isUnfinished(status corev1.ContainerStatus) bool {
	return status.Name == "kvstore" && status.State.Terminated == nil
}

package objects

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

func (p *pod) jobSpec(retries int32) batchv1.JobSpec {
	p.Spec.RestartPolicy = corev1.RestartPolicyNever
	// Two pods must not write to one volume.
	return batchv1.JobSpec{BackoffLimit: &retries, PodReplacementPolicy: new(batchv1.Failed), Template: p.PodTemplateSpec}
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
	} else {
		p = c.salvagePod(id)
	}
	p.flag("data-dir", p.mountClaim("new", id.ClaimName(c.PodName(Voter, 0)), false)+dataFolder)
	p.flag("revision-gap", id.Origin.RevisionGap)
	p.main.Args = append(p.main.Args, "--force") // replaces only the files of an earlier attempt
	if given := c.Spec.PodTemplate.Affinity; given != nil {
		// This pod decides where the volume is.
		p.Spec.Affinity = cmp.Or(p.Spec.Affinity, &corev1.Affinity{})
		p.Spec.Affinity.NodeAffinity = given.NodeAffinity
	}
	return c.job(c.KvstoreCluster, p, id.Origin.Restore)
}

func (c Cluster) salvagePod(id Identity) *pod {
	const snapshot = "/tmp/survivor.snapshot"
	p := c.newPod("restore", "kvstore-server", "--salvage="+snapshot, "--node-id="+id.Origin.Survivor)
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

// Outcome is the state of a Job.
type Outcome struct {
	Succeeded, Failed bool
	// The termination message after a success, or else the problem.
	Message string
}

// OutcomeOf looks for the pods of the job among these.
func OutcomeOf(job *batchv1.Job, pods map[string]*corev1.Pod) (outcome Outcome) {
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

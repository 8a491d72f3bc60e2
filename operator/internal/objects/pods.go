package objects

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	api "kvstore/operator/api/v1alpha1"
)

const (
	imageUser   = 65532
	secretsPath = "/etc/kvstore/"
	volumePath  = "/var/lib/kvstore"
	// The files with which a member gets the keys of Kubernetes.
	apiAccessPath = secretsPath + "kubernetes"
	// A folder of its own has no lost+found, and the server can restrict its mode.
	dataFolder = "/data"
)

// pod builds a pod with one container that meets the security standard "restricted".
type pod struct {
	corev1.PodTemplateSpec
	main *corev1.Container
}

func (c Cluster) newPod(component, program string, args ...string) *pod {
	given := c.Spec.PodTemplate
	p := &pod{}
	p.Labels, p.Annotations = labels.Merge(given.Labels, c.Selector(component)), labels.Merge(given.Annotations, nil)
	p.Spec = corev1.PodSpec{
		AutomountServiceAccountToken: new(false), EnableServiceLinks: new(false),
		NodeSelector: given.NodeSelector, Tolerations: given.Tolerations,
		PriorityClassName: given.PriorityClassName, ImagePullSecrets: given.ImagePullSecrets,
		SecurityContext: c.securityContext(),
		Containers: []corev1.Container{{
			Name: "kvstore", Image: c.Spec.Image, ImagePullPolicy: corev1.PullIfNotPresent, Command: []string{program}, Args: args,
			TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
			Resources:                ptr.Deref(c.Spec.JobResources, c.Limits.Fit(resources("100m", "128Mi", "1", "2Gi"))),
			SecurityContext:          c.containerSecurityContext(),
		}},
	}
	p.main = &p.Spec.Containers[0]
	p.mount("tmp", "/tmp", corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}})
	return p
}

func (c Cluster) securityContext() *corev1.PodSecurityContext {
	context := cmp.Or(c.Spec.PodTemplate.SecurityContext.DeepCopy(),
		&corev1.PodSecurityContext{FSGroup: new(int64(imageUser)), FSGroupChangePolicy: new(corev1.FSGroupChangeOnRootMismatch)})
	context.FSGroup = cmp.Or(context.FSGroup, context.RunAsGroup, context.RunAsUser) // only this group can read the Secrets
	context.RunAsNonRoot = cmp.Or(context.RunAsNonRoot, new(true))
	context.SeccompProfile = cmp.Or(context.SeccompProfile, &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault})
	return context
}

func (c Cluster) containerSecurityContext() *corev1.SecurityContext {
	context := cmp.Or(c.Spec.PodTemplate.ContainerSecurityContext.DeepCopy(), &corev1.SecurityContext{})
	context.ReadOnlyRootFilesystem = cmp.Or(context.ReadOnlyRootFilesystem, new(true))
	context.AllowPrivilegeEscalation = cmp.Or(context.AllowPrivilegeEscalation, new(false))
	context.Capabilities = cmp.Or(context.Capabilities, &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}})
	return context
}

func resources(cpu, memory, cpuLimit, memoryLimit string) corev1.ResourceRequirements {
	list := func(cpu, memory string) corev1.ResourceList {
		return corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(cpu), corev1.ResourceMemory: resource.MustParse(memory)}
	}
	return corev1.ResourceRequirements{Requests: list(cpu, memory), Limits: list(cpuLimit, memoryLimit)}
}

// PodOf returns a pod from this template, for a dry run.
func PodOf(namespace, name string, template corev1.PodTemplateSpec) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: *template.Spec.DeepCopy()}
	pod.Namespace, pod.Name = namespace, name
	return pod
}

func claimSource(claim string) corev1.VolumeSource {
	return corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}
}

// flag adds an argument, unless the value is zero.
func (p *pod) flag(name string, value any) {
	if value == true {
		p.main.Args = append(p.main.Args, "--"+name)
	} else if !reflect.ValueOf(value).IsZero() {
		p.main.Args = append(p.main.Args, fmt.Sprintf("--%s=%v", name, value))
	}
}

func (p *pod) env(name, value string) {
	p.main.Env = append(p.main.Env, corev1.EnvVar{Name: name, Value: value})
}

// mount and its variants return the path.
func (p *pod) mount(name, path string, source corev1.VolumeSource) string {
	p.Spec.Volumes = append(p.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: source})
	p.main.VolumeMounts = append(p.main.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: path})
	return path
}

func (p *pod) mountClaim(name, claim string, readOnly bool) string {
	path := p.mount(name, "/"+name, claimSource(claim))
	// A volume that is attached read-only could not replay its journal.
	p.main.VolumeMounts[len(p.main.VolumeMounts)-1].ReadOnly = readOnly
	return path
}

// The programs refuse a key that all users can read.
func (p *pod) mountSecret(name, secret string, items ...corev1.KeyToPath) string {
	return p.mount(name, secretsPath+name, corev1.VolumeSource{
		Secret: &corev1.SecretVolumeSource{SecretName: secret, Items: items, DefaultMode: new(int32(0o440))},
	})
}

func (p *pod) mountKey(name string, secret api.Name) string {
	return p.mountSecret(name, string(secret)) + "/key"
}

func (p *pod) mountAPIAccess() {
	p.mount("kubernetes", apiAccessPath, corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{
		{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token"}},
		{ConfigMap: &corev1.ConfigMapProjection{LocalObjectReference: corev1.LocalObjectReference{Name: "kube-root-ca.crt"}}},
	}}})
}

// mountUser returns a directory for the client's --tls.
func (p *pod) mountUser(name, secret string) string {
	return p.mountSecret(name, secret, corev1.KeyToPath{Key: CAKey, Path: CAKey},
		corev1.KeyToPath{Key: corev1.TLSCertKey, Path: "client.crt"}, corev1.KeyToPath{Key: corev1.TLSPrivateKeyKey, Path: "client.key"})
}

// ReadySince reports whether a pod is ready, and since when that has been so.
func ReadySince(pod *corev1.Pod) (bool, time.Time) {
	for _, condition := range pod.Status.Conditions {
		if condition.Type == corev1.PodReady {
			return condition.Status == corev1.ConditionTrue, condition.LastTransitionTime.Time
		}
	}
	return false, pod.CreationTimestamp.Time
}

// LastExit returns how a container of the pod has ended, or nil if each has not started or runs again.
func LastExit(pod *corev1.Pod) *corev1.ContainerStateTerminated {
	for _, status := range slices.Concat(pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses) {
		exit := cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated)
		if exit != nil && status.State.Running == nil && strings.HasPrefix(status.Name, "kvstore") {
			return exit
		}
	}
	return nil
}

// PodProblem says why a pod does not run, if Kubernetes knows.
func PodProblem(pod *corev1.Pod) string {
	if pod.DeletionTimestamp != nil {
		return "its pod is stopping on " + pod.Spec.NodeName
	}
	if exit := LastExit(pod); exit != nil && exit.ExitCode != 0 {
		output := strings.TrimSpace(exit.Message)
		return fmt.Sprintf("exit code %d: %s", exit.ExitCode, cmp.Or(output[strings.LastIndexByte(output, '\n')+1:], exit.Reason))
	}
	for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if waiting := status.State.Waiting; waiting != nil {
			return waiting.Reason + ": " + cmp.Or(waiting.Message, "if this lasts, the events of the pod "+pod.Name+" name the missing Secret or volume")
		}
	}
	for _, condition := range pod.Status.Conditions {
		if condition.Type == corev1.PodScheduled && condition.Status == corev1.ConditionFalse {
			return "its pod has no host: " + condition.Message
		}
	}
	return pod.Status.Message
}

// IsStuck reports whether a pod has never started, or keeps crashing.
func IsStuck(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodPending ||
		slices.ContainsFunc(pod.Status.ContainerStatuses, func(status corev1.ContainerStatus) bool { return status.State.Waiting != nil })
}

// HasFailed reports whether a pod that is not ready has crashed since it last was, or cannot get its image.
func HasFailed(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(status corev1.ContainerStatus) bool {
		_, since := ReadySince(pod)
		exit := cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated)
		return exit != nil && exit.ExitCode != 0 && exit.FinishedAt.Add(time.Minute).After(since) ||
			status.State.Waiting != nil && status.State.Waiting.Reason != "ContainerCreating"
	})
}

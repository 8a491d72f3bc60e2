package bed

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"kvstore/operator/internal/objects"
)

// KillAfter is an annotation of a pod. Its process is killed whenever it logs this text, and restarts at once.
const KillAfter = "bed/kill-after"

// Sidecar is an annotation of a pod, with the name of a container that seems to run until the pod is deleted.
const Sidecar = "bed/sidecar"

// AddHosts gives a namespace its own hosts, so that its faults spare other tests. It returns their selector.
func (b *Bed) AddHosts(namespace string) string {
	if b.hasGuests {
		return ""
	}
	for n := range 7 {
		name := fmt.Sprint(namespace, "-", n)
		check(b.Create(ctx, &corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelHostname: name, "pool": namespace}},
			Status: corev1.NodeStatus{
				Capacity:   corev1.ResourceList{"cpu": resource.MustParse("8"), "memory": resource.MustParse("64Gi"), "pods": resource.MustParse("110")},
				Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
			},
		}))
	}
	return "pool=" + namespace
}

// SetHostLost kills the processes of a host. Its pods neither start nor finish their deletion until it is back.
func (b *Bed) SetHostLost(name string, isLost bool) {
	b.lostHosts.Store(name, isLost)
	patch := fmt.Appendf(nil, `{"spec": {"unschedulable": %t}}`, isLost)
	check(b.Patch(ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}, client.RawPatch(types.MergePatchType, patch)))
}

// Process returns the latest process of a pod that has started.
func (b *Bed) Process(pod *corev1.Pod) *os.Process {
	runner, _ := b.pods.Load(pod.UID)
	return runner.(*podRunner).process.Load()
}

// runPods stands in for all kubelets.
func (b *Bed) runPods() {
	number := 0
	for range time.Tick(interval) {
		var pods corev1.PodList
		check(b.Cache.List(ctx, &pods, client.UnsafeDisableDeepCopy))
		for _, pod := range pods.Items {
			if _, isKnown := b.pods.Load(pod.UID); !isKnown && pod.Spec.NodeName != "" {
				number++
				runner := &podRunner{Bed: b, pod: pod.DeepCopy(), id: fmt.Sprint("pod", number), address: fmt.Sprintf(b.network.pod, 1+number/250, 1+number%250)}
				b.pods.Store(pod.UID, runner)
				go runner.run()
			}
		}
	}
}

type podRunner struct {
	*Bed
	pod         *corev1.Pod
	id, address string
	process     atomic.Pointer[os.Process]
	token       []byte
	reported    string
}

func (r *podRunner) isHostLost() bool {
	isLost, _ := r.lostHosts.Load(r.pod.Spec.NodeName)
	return isLost == true && r.pod.Labels[objects.NameLabel] != "kvstore-operator" // which Kubernetes would move
}

func (r *podRunner) isDeleted() bool {
	var now corev1.Pod
	err := r.Cache.Get(ctx, client.ObjectKeyFromObject(r.pod), &now, client.UnsafeDisableDeepCopy)
	return err != nil || now.UID != r.pod.UID || now.DeletionTimestamp != nil
}

func (r *podRunner) run() {
	ip("netns add "+r.id, "link add name "+r.id+" type veth peer name eth0 netns "+r.id, "link set "+r.id+" master br0 up")
	Must(Run("link set lo up\nlink set eth0 up\naddress add "+r.address+r.podBits+" dev eth0"+r.addressFlags+"\nroute add default via "+Gateway, "ip", "-n", r.id, "-batch", "-"))
	status := &r.pod.Status
	*status = corev1.PodStatus{PodIP: r.address, PodIPs: []corev1.PodIP{{IP: r.address}}, Phase: corev1.PodPending, Conditions: []corev1.PodCondition{{Type: corev1.PodReady}}}
	succeeded := true
	for _, container := range r.pod.Spec.InitContainers {
		succeeded = succeeded && r.supervise(container, &status.InitContainerStatuses)
	}
	succeeded = succeeded && r.supervise(r.pod.Spec.Containers[0], &status.ContainerStatuses)
	if name := r.pod.Annotations[Sidecar]; name != "" {
		running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
		status.ContainerStatuses = append(status.ContainerStatuses, corev1.ContainerStatus{Name: name, State: running})
		for ; !r.isDeleted(); time.Sleep(interval) {
			r.report(false)
		}
	}
	if succeeded {
		status.Phase = corev1.PodSucceeded
	} else {
		status.Phase = corev1.PodFailed
	}
	r.report(false)
	ip("netns delete " + r.id)
	for !r.isDeleted() {
		time.Sleep(interval)
	}
	_ = r.Delete(ctx, r.pod, client.GracePeriodSeconds(0), client.Preconditions{UID: &r.pod.UID}) // it may be gone
}

// supervise runs a container until its policy or the pod's deletion ends that. It returns true after exit code 0.
func (r *podRunner) supervise(container corev1.Container, statuses *[]corev1.ContainerStatus) bool {
	*statuses = append(*statuses, corev1.ContainerStatus{Name: container.Name, Image: container.Image})
	status := &(*statuses)[len(*statuses)-1]
	wait := func(reason, message string, pause time.Duration) {
		status.State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason, Message: message}}
		r.report(false)
		time.Sleep(pause)
	}
	for !r.isDeleted() || r.isHostLost() {
		if r.isHostLost() {
			r.report(false) // as the node controller would
			time.Sleep(time.Second)
		} else if r.Images[container.Image] == "" {
			wait("ErrImagePull", "no image "+container.Image, time.Second)
		} else if err := r.syncVolumes(); err != nil {
			wait("ContainerCreating", "", time.Second)
		} else if exit := r.runOnce(container, status); r.isHostLost() {
			continue
		} else if r.pod.Spec.RestartPolicy == corev1.RestartPolicyNever || r.isDeleted() {
			status.State = corev1.ContainerState{Terminated: exit}
			return exit.ExitCode == 0
		} else if r.pod.Annotations[KillAfter] == "" {
			status.LastTerminationState.Terminated = exit
			status.RestartCount++
			wait("CrashLoopBackOff", "", 3*time.Second)
		}
	}
	return false
}

func (r *podRunner) runOnce(container corev1.Container, status *corev1.ContainerStatus) *corev1.ContainerStateTerminated {
	exited := r.startContainer(container)
	r.pod.Status.Phase = corev1.PodRunning
	status.State = corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.Now()}}
	var ready atomic.Bool
	probing, stop := context.WithCancel(ctx)
	defer stop()
	go r.probe(probing, container.ReadinessProbe, &ready)
	terminate := sync.OnceFunc(func() { _ = r.process.Load().Signal(syscall.SIGTERM) })
	for syncs := time.Tick(2 * time.Second); ; {
		select {
		case exit := <-exited:
			return exit
		case <-syncs:
			_ = r.syncVolumes() // a volume whose source is gone keeps its files
		case <-time.After(2 * interval):
		}
		if r.isHostLost() {
			_ = r.process.Load().Kill()
		} else if r.isDeleted() {
			terminate()
		}
		status.Ready = ready.Load()
		r.report(status.Ready)
	}
}

func (r *podRunner) probe(probing context.Context, probe *corev1.Probe, ready *atomic.Bool) {
	if probe == nil {
		ready.Store(true)
		return
	}
	// A kubelet does not verify the certificate either.
	prober := http.Client{Timeout: time.Duration(probe.TimeoutSeconds) * time.Second,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	for failures := int32(0); probing.Err() == nil; time.Sleep(time.Duration(probe.PeriodSeconds) * time.Second) {
		response, err := prober.Get("https://" + net.JoinHostPort(r.address, probe.HTTPGet.Port.String()) + probe.HTTPGet.Path)
		if err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK {
			failures = 0
			ready.Store(true)
		} else if failures++; failures >= probe.FailureThreshold {
			ready.Store(false)
		}
	}
}

func (r *podRunner) report(isReady bool) {
	ready, value := &r.pod.Status.Conditions[0], corev1.ConditionFalse
	if isReady {
		value = corev1.ConditionTrue
	}
	if ready.Status != value {
		ready.Status, ready.LastTransitionTime = value, metav1.Now()
	}
	patch := Must(json.Marshal(map[string]any{"metadata": map[string]any{"uid": r.pod.UID}, "status": r.pod.Status}))
	if string(patch) == r.reported {
		return
	}
	if err := r.Status().Patch(ctx, r.pod.DeepCopy(), client.RawPatch(types.StrategicMergePatchType, patch)); err == nil {
		r.reported = string(patch)
	} else if !r.isDeleted() {
		log.Printf("the status of %s: %v", r.pod.Name, err)
	}
}

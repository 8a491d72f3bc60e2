package objects

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
)

const (
	hashAnnotation = api.Group + "/hash"
	keysAnnotation = api.Group + "/annotations"
	// RestartAnnotation is what "kubectl rollout restart" sets on a pod template.
	RestartAnnotation = "kubectl.kubernetes.io/restartedAt"
)

// Replace prepares desired to take the place of existing, which may be nil. It keeps the metadata that others have added. It returns
// false if existing was made from the same object. Someone may have changed it since.
func Replace(existing, desired client.Object) bool {
	hash := Hash(desired)
	annotations := labels.Merge(desired.GetAnnotations(), labels.Set{hashAnnotation: hash})
	if own := desired.GetAnnotations(); len(own) > 0 {
		annotations[keysAnnotation] = strings.Join(slices.Sorted(maps.Keys(own)), ",")
	}
	desired.SetAnnotations(annotations)
	if reflect.ValueOf(existing).IsNil() {
		return true
	}
	switch desired := desired.(type) {
	case *corev1.Service:
		desired.Spec = mergeService(*existing.(*corev1.Service).Spec.DeepCopy(), desired.Spec)
	case *appsv1.Deployment:
		KeepRestart(existing.(*appsv1.Deployment).Spec.Template, &desired.Spec.Template)
	}
	others := maps.Clone(existing.GetAnnotations())
	for key := range strings.SplitSeq(others[keysAnnotation]+","+keysAnnotation, ",") {
		delete(others, key)
	}
	desired.SetAnnotations(labels.Merge(others, annotations))
	desired.SetLabels(labels.Merge(existing.GetLabels(), desired.GetLabels()))
	desired.SetFinalizers(existing.GetFinalizers())
	desired.SetResourceVersion(existing.GetResourceVersion())
	return others[hashAnnotation] != hash
}

// mergeService keeps the settings of load balancers, which users and webhooks add.
func mergeService(spec, desired corev1.ServiceSpec) corev1.ServiceSpec {
	spec.Type, spec.Selector, spec.Ports, spec.PublishNotReadyAddresses = desired.Type, desired.Selector, desired.Ports, desired.PublishNotReadyAddresses
	if desired.IPFamilyPolicy != nil {
		spec.IPFamilyPolicy = desired.IPFamilyPolicy
	}
	if desired.IPFamilies != nil {
		spec.IPFamilies = desired.IPFamilies
	}
	if spec.Type != corev1.ServiceTypeLoadBalancer {
		spec.LoadBalancerSourceRanges = nil
	}
	return spec
}

// KeepRestart copies a request for a restart into the next template.
func KeepRestart(existing corev1.PodTemplateSpec, desired *corev1.PodTemplateSpec) {
	if at := existing.Annotations[RestartAnnotation]; at != "" {
		metav1.SetMetaDataAnnotation(&desired.ObjectMeta, RestartAnnotation, at)
	}
}

// IsLeftover reports whether an operator has saved the object, and no resource owns it now.
func IsLeftover(object client.Object) bool {
	return object.GetAnnotations()[hashAnnotation] != "" && metav1.GetControllerOf(object) == nil
}

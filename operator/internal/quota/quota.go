// Package quota applies the ResourceQuotas and LimitRanges of a namespace to objects that do not exist yet.
package quota

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Limits are those of one namespace.
type Limits struct {
	Quotas []corev1.ResourceQuota
	Ranges []corev1.LimitRange
}

// Check returns an error if the quotas have no room for the added pods and claims once the released ones are gone.
// A dry run cannot tell, because it sees one object at a time, and beside the one that it would replace.
func (l Limits) Check(added, released []client.Object) error {
	for _, quota := range l.Quotas {
		total := func(objects []client.Object) (sum corev1.ResourceList) {
			for _, object := range objects {
				if applies(quota.Spec, object) {
					sum = add(sum, usage(object))
				}
			}
			return sum
		}
		growth, freed := total(added), total(released)
		for _, name := range slices.Sorted(maps.Keys(quota.Spec.Hard)) {
			more, used, limit := growth[name], quota.Status.Used[name], quota.Spec.Hard[name]
			isCharged := more.Sign() > 0 // even without growth, if the quota was lowered below its usage
			more.Sub(freed[name])
			after := used.DeepCopy()
			if after.Add(more); isCharged && after.Cmp(limit) > 0 {
				return fmt.Errorf("exceeded quota: %s, requested: %s=%s more, used: %s, limited: %s", quota.Name, name, &more, &used, &limit)
			}
		}
	}
	return nil
}

// Relieves reports whether the refusal is that of a quota which counts this object. Such a refusal has no code of its own.
func (l Limits) Relieves(released client.Object, refusal error) bool {
	return slices.ContainsFunc(l.Quotas, func(quota corev1.ResourceQuota) bool {
		return strings.Contains(refusal.Error(), "exceeded quota: "+quota.Name+",") && applies(quota.Spec, released)
	})
}

func add(a, b corev1.ResourceList) corev1.ResourceList {
	sum := corev1.ResourceList{}
	maps.Copy(sum, a.DeepCopy())
	for name, amount := range b {
		total := sum[name]
		total.Add(amount)
		sum[name] = total
	}
	return sum
}

func higher(a, b corev1.ResourceList) corev1.ResourceList {
	result := add(a, nil)
	for name, amount := range b {
		if amount.Cmp(a[name]) > 0 {
			result[name] = amount
		}
	}
	return result
}

func usage(object client.Object) corev1.ResourceList {
	one := resource.MustParse("1")
	if claim, ok := object.(*corev1.PersistentVolumeClaim); ok {
		class := corev1.ResourceName(ptr.Deref(claim.Spec.StorageClassName, "") + ".storageclass.storage.k8s.io/")
		size := *claim.Spec.Resources.Requests.Storage()
		return corev1.ResourceList{
			"persistentvolumeclaims": one, "count/persistentvolumeclaims": one, class + "persistentvolumeclaims": one,
			"requests.storage": size, class + "requests.storage": size,
		}
	}
	total := func(of func(corev1.Container) corev1.ResourceList) (sum corev1.ResourceList) {
		spec, peak := object.(*corev1.Pod).Spec, corev1.ResourceList{}
		for _, container := range spec.InitContainers {
			if container.RestartPolicy != nil { // a sidecar
				sum = add(sum, of(container))
			} else {
				peak = higher(peak, add(sum, of(container)))
			}
		}
		for _, container := range spec.Containers {
			sum = add(sum, of(container))
		}
		return higher(sum, peak)
	}
	used := corev1.ResourceList{"pods": one, "count/pods": one}
	for name, amount := range total(func(c corev1.Container) corev1.ResourceList { return c.Resources.Requests }) {
		used[name], used["requests."+name] = amount, amount
	}
	for name, amount := range total(func(c corev1.Container) corev1.ResourceList { return c.Resources.Limits }) {
		used["limits."+name] = amount
	}
	return used
}

// applies returns false for the rare scopes that it does not know. Kubernetes still enforces those.
func applies(quota corev1.ResourceQuotaSpec, object client.Object) bool {
	scopes := slices.Clone(ptr.Deref(quota.ScopeSelector, corev1.ScopeSelector{}).MatchExpressions)
	for _, name := range quota.Scopes {
		scopes = append(scopes, corev1.ScopedResourceSelectorRequirement{ScopeName: name, Operator: corev1.ScopeSelectorOpExists})
	}
	pod, isPod := object.(*corev1.Pod)
	return !slices.ContainsFunc(scopes, func(scope corev1.ScopedResourceSelectorRequirement) bool { return !isPod || !isInScope(pod, scope) })
}

func isInScope(pod *corev1.Pod, scope corev1.ScopedResourceSelectorRequirement) bool {
	switch class := pod.Spec.PriorityClassName; scope.ScopeName {
	case corev1.ResourceQuotaScopeNotTerminating:
		return pod.Spec.ActiveDeadlineSeconds == nil
	case corev1.ResourceQuotaScopeBestEffort, corev1.ResourceQuotaScopeNotBestEffort:
		hasRequests := slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool { return len(c.Resources.Requests) > 0 })
		return hasRequests == (scope.ScopeName == corev1.ResourceQuotaScopeNotBestEffort)
	case corev1.ResourceQuotaScopePriorityClass:
		isListed := slices.Contains(scope.Values, class) || len(scope.Values) == 0 && class != ""
		return isListed != strings.Contains(string(scope.Operator), "Not")
	}
	return false
}

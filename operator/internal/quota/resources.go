package quota

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func (l Limits) items(kinds ...corev1.LimitType) (items []corev1.LimitRangeItem) {
	for _, limits := range l.Ranges {
		for _, item := range limits.Spec.Limits {
			if slices.Contains(kinds, item.Type) {
				items = append(items, item)
			}
		}
	}
	return items
}

// WithDefaults returns the resources that Kubernetes gives to a container which asks for these.
func (l Limits) WithDefaults(given corev1.ResourceRequirements) corev1.ResourceRequirements {
	complete := func(list, defaults corev1.ResourceList) corev1.ResourceList {
		result := add(defaults, nil)
		maps.Copy(result, list)
		return result
	}
	result := corev1.ResourceRequirements{Requests: complete(given.Requests, given.Limits), Limits: given.Limits}
	for _, item := range l.items(corev1.LimitTypeContainer) {
		result.Requests, result.Limits = complete(result.Requests, item.DefaultRequest), complete(result.Limits, item.Default)
	}
	return result
}

// demandsCPU reports whether the namespace refuses a container without a request, and without a limit.
func (l Limits) demandsCPU() (request, limit bool) {
	has := func(list corev1.ResourceList, name corev1.ResourceName) bool { _, found := list[name]; return found }
	for _, quota := range l.Quotas {
		request = request || has(quota.Spec.Hard, "cpu") || has(quota.Spec.Hard, "requests.cpu")
		limit = limit || has(quota.Spec.Hard, "limits.cpu")
	}
	for _, item := range l.items(corev1.LimitTypeContainer, corev1.LimitTypePod) {
		request = request || has(item.Min, "cpu")
		limit = limit || has(item.Max, "cpu") || has(item.MaxLimitRequestRatio, "cpu")
	}
	defaults := l.WithDefaults(corev1.ResourceRequirements{})
	return request && !has(defaults.Requests, "cpu"), limit && !has(defaults.Limits, "cpu")
}

// Fit returns the allowed resources that are nearest to the wanted ones. It omits the CPU unless the namespace demands it.
func (l Limits) Fit(wanted corev1.ResourceRequirements) corev1.ResourceRequirements {
	requests, limits := wanted.Requests.DeepCopy(), wanted.Limits.DeepCopy()
	if request, limit := l.demandsCPU(); !limit {
		delete(limits, corev1.ResourceCPU)
		if !request {
			delete(requests, corev1.ResourceCPU)
		}
	}
	items := l.items(corev1.LimitTypeContainer, corev1.LimitTypePod)
	for _, list := range []corev1.ResourceList{requests, limits} {
		for _, item := range items {
			for name, amount := range list {
				if least := item.Min[name]; amount.Cmp(least) < 0 {
					list[name] = least
				} else if most, found := item.Max[name]; found && amount.Cmp(most) > 0 {
					list[name] = most
				}
			}
		}
	}
	for _, item := range items {
		for name, ratio := range item.MaxLimitRequestRatio {
			if limit, request := limits[name], requests[name]; limit.AsApproximateFloat64() > request.AsApproximateFloat64()*ratio.AsApproximateFloat64() {
				least := resource.NewMilliQuantity(min(limit.MilliValue(), limit.MilliValue()*1000/ratio.MilliValue()+1), limit.Format)
				if name == corev1.ResourceMemory {
					least.RoundUp(0)
				}
				requests[name] = *least
			}
		}
	}
	return corev1.ResourceRequirements{Requests: requests, Limits: limits}
}

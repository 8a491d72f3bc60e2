package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/quota"
)

// The number of pairs of objects that are remembered as equal, which saves a dry run in each pass.
const equalPairsMax = 10_000

// dryRun implements plan.DryRun for one pass.
type dryRun struct {
	*operator
	ctx    context.Context
	limits quota.Limits
}

func (d dryRun) Refusal(added, released []client.Object) error {
	var admitted []client.Object
	for _, object := range added {
		trial := object.DeepCopyObject().(client.Object)
		if slices.ContainsFunc(released, func(old client.Object) bool { return old.GetName() == object.GetName() }) {
			trial.SetName(object.GetName() + "-next")
		}
		err := d.Create(d.ctx, trial, client.DryRunAll)
		// Quotas are the last check of an admission.
		replaced := slices.IndexFunc(released, func(old client.Object) bool { return objects.Kind(old) == objects.Kind(object) })
		if replaced >= 0 && apierrors.IsForbidden(err) && d.limits.Relieves(released[replaced], err) {
			d.complete(trial, released[replaced])
		} else if client.IgnoreAlreadyExists(err) != nil {
			return fmt.Errorf("the %s %s: %w", objects.Kind(object), object.GetName(), err)
		}
		admitted = append(admitted, trial)
	}
	if err := d.limits.Check(admitted, released); err != nil {
		return fmt.Errorf("the new pods and claims: %w", err)
	}
	return nil
}

// complete adds what the admission would have added: the default class or resources, and the sidecars of the earlier pod.
func (d dryRun) complete(object, earlier client.Object) {
	if claim, isClaim := object.(*corev1.PersistentVolumeClaim); isClaim {
		claim.Spec.StorageClassName = cmp.Or(claim.Spec.StorageClassName, earlier.(*corev1.PersistentVolumeClaim).Spec.StorageClassName)
		return
	}
	pod, old := &object.(*corev1.Pod).Spec, earlier.(*corev1.Pod).Spec
	for _, containers := range [][]corev1.Container{pod.InitContainers, pod.Containers} {
		for at := range containers {
			containers[at].Resources = d.limits.WithDefaults(containers[at].Resources)
		}
	}
	isOwn := func(container corev1.Container) bool { return container.Name == "kvstore" }
	pod.InitContainers = append(pod.InitContainers, old.InitContainers...)
	pod.Containers = append(pod.Containers, slices.DeleteFunc(slices.Clone(old.Containers), isOwn)...)
}

// Differs lets the API server fill in its defaults. After an error, it returns false, and the next pass asks again.
func (d dryRun) Differs(existing, desired client.Object) bool {
	pair := content(existing) + content(desired)
	if _, isEqual := d.equalPairs.Get(pair); isEqual {
		return false
	}
	trial := desired.DeepCopyObject().(client.Object)
	if d.Update(d.ctx, trial, client.DryRunAll) != nil {
		return false
	}
	if content(trial) != content(existing) {
		return true
	}
	d.equalPairs.Add(pair, nil)
	return false
}

// content hashes what a user can change.
func content(object client.Object) string {
	fields, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
	return objects.Hash(fields["spec"], fields["data"], object.GetLabels(), object.GetAnnotations(), object.GetOwnerReferences())
}

package bed

import (
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const classes = `
{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: bed, volumeBindingMode: WaitForFirstConsumer,
 metadata: {name: fixed, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: bed, volumeBindingMode: WaitForFirstConsumer,
 metadata: {name: growing}, allowVolumeExpansion: true}`

// provision stands in for a driver of local volumes. Only those of the class "growing" really have their size.
func (b *Bed) provision() {
	Must(Run("---"+classes, "kubectl", "apply", "-f", "-"))
	paths := map[types.UID]string{}
	for range time.Tick(2 * interval) {
		var claims corev1.PersistentVolumeClaimList
		check(b.Cache.List(ctx, &claims))
		for _, claim := range claims.Items {
			host, size := claim.Annotations["volume.kubernetes.io/selected-node"], claim.Spec.Resources.Requests.Storage()
			if size.Value() > 1<<40 {
				continue // no disk is that large
			} else if host != "" && paths[claim.UID] == "" {
				paths[claim.UID] = b.createVolume(&claim, host, len(paths))
			} else if claim.Status.Phase == corev1.ClaimBound && claim.Status.Capacity.Storage().Cmp(*size) < 0 {
				check(unix.Mount("", paths[claim.UID], "", unix.MS_REMOUNT, fmt.Sprint("size=", size.Value())))
				claim.Status.Capacity = claim.Spec.Resources.Requests
				_ = b.Status().Update(ctx, &claim) // the next round repeats it
			}
		}
	}
}

// VolumePath returns the folder of a claim, unless it is in a guest.
func (b *Bed) VolumePath(claim *corev1.PersistentVolumeClaim) string {
	return b.Dir + "/volumes/" + string(claim.UID)
}

func (b *Bed) createVolume(claim *corev1.PersistentVolumeClaim, host string, number int) string {
	path := fmt.Sprint("/volumes/", number)
	if !b.hasGuests {
		path = b.VolumePath(claim)
		check(os.MkdirAll(path, 0o755))
		if *claim.Spec.StorageClassName == "growing" {
			check(unix.Mount("volume", path, "tmpfs", 0, fmt.Sprint("size=", claim.Spec.Resources.Requests.Storage().Value())))
		}
	}
	onHost := corev1.NodeSelectorRequirement{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{host}}
	if slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteMany) {
		onHost.Operator, onHost.Values = corev1.NodeSelectorOpExists, nil
	}
	check(b.Create(ctx, &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: string(claim.UID)}, Spec: corev1.PersistentVolumeSpec{
		Capacity: claim.Spec.Resources.Requests, AccessModes: claim.Spec.AccessModes, StorageClassName: *claim.Spec.StorageClassName,
		ClaimRef:               &corev1.ObjectReference{Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID},
		PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: path}},
		NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{
			NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{onHost}}},
		}},
	}}))
	return path
}

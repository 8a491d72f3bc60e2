package objects

import (
	"cmp"
	"reflect"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// SpreadsVoters reports whether each voter should have its own host. Only an empty rule, or the user's own for the same, ends that.
func (c Cluster) SpreadsVoters() bool {
	given := c.Spec.PodTemplate.Affinity
	if given == nil || given.PodAntiAffinity == nil {
		return !reflect.DeepEqual(given, &corev1.Affinity{})
	}
	terms := slices.Clone(given.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution)
	for _, preferred := range given.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution {
		terms = append(terms, preferred.PodAffinityTerm)
	}
	return len(terms) > 0 && !slices.ContainsFunc(terms, func(term corev1.PodAffinityTerm) bool {
		return term.TopologyKey == corev1.LabelHostname && c.selectsVoters(term)
	})
}

func (c Cluster) selectsVoters(term corev1.PodAffinityTerm) bool {
	selector, err := metav1.LabelSelectorAsSelector(term.LabelSelector)
	return err == nil && selector.Matches(labels.Merge(c.Spec.PodTemplate.Labels, c.SelectorOf(Voter).MatchLabels))
}

func (c Cluster) memberAffinity(role Role, id Identity) *corev1.Affinity {
	given := c.Spec.PodTemplate.Affinity
	if role != Voter || !c.SpreadsVoters() {
		return given
	}
	affinity := cmp.Or(given.DeepCopy(), &corev1.Affinity{})
	affinity.PodAntiAffinity = cmp.Or(affinity.PodAntiAffinity, &corev1.PodAntiAffinity{})
	required := &affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	preferred := &affinity.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution
	host := corev1.PodAffinityTerm{LabelSelector: c.SelectorOf(Voter), TopologyKey: corev1.LabelHostname}
	zone := corev1.PodAffinityTerm{LabelSelector: c.SelectorOf(Voter), TopologyKey: corev1.LabelTopologyZone}
	*preferred = append(*preferred, corev1.WeightedPodAffinityTerm{Weight: 100, PodAffinityTerm: zone})
	if given == nil || id.IsSpread {
		*required = append(*required, host)
	} else {
		*preferred = append(*preferred, corev1.WeightedPodAffinityTerm{Weight: 100, PodAffinityTerm: host})
	}
	return affinity
}

func (c Cluster) spreadConstraints(role Role) []corev1.TopologySpreadConstraint {
	constraints := slices.Clone(c.Spec.PodTemplate.TopologySpreadConstraints)
	for at := range constraints {
		constraints[at].LabelSelector = cmp.Or(constraints[at].LabelSelector, c.SelectorOf(role))
	}
	return constraints
}

// placeLikeMember limits a pod to the hosts that members may use.
func (c Cluster) placeLikeMember(p *pod) {
	if c.Spec.PodTemplate.Affinity != nil {
		p.Spec.Affinity = cmp.Or(p.Spec.Affinity, &corev1.Affinity{})
		p.Spec.Affinity.NodeAffinity = c.Spec.PodTemplate.Affinity.NodeAffinity
	}
}

// placeForCheck also gives a pod the members' rules that a typing error can make impossible, but none that count members.
func (c Cluster) placeForCheck(p *pod) {
	c.placeLikeMember(p)
	if given := c.Spec.PodTemplate.Affinity; given != nil && given.PodAffinity != nil {
		required := slices.Clone(given.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution)
		p.Spec.Affinity.PodAffinity = &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: slices.DeleteFunc(required, c.selectsVoters)}
	}
	for _, given := range c.Spec.PodTemplate.TopologySpreadConstraints {
		p.Spec.TopologySpreadConstraints = append(p.Spec.TopologySpreadConstraints,
			corev1.TopologySpreadConstraint{MaxSkew: 1, TopologyKey: given.TopologyKey, WhenUnsatisfiable: given.WhenUnsatisfiable})
	}
}

// PlacementHash identifies the settings that can leave an accepted pod without a host, an image or access to its Secrets.
func (c Cluster) PlacementHash() string {
	given, check := c.Spec.PodTemplate, &pod{}
	c.placeForCheck(check)
	return Hash(check.Spec, given.NodeSelector, given.Tolerations, given.ImagePullSecrets, given.SecurityContext, given.ContainerSecurityContext)
}

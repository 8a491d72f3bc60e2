package plan

import (
	"cmp"
	"maps"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
)

// Annotations of the settings, with the hashes that have passed the check.
const (
	checkedAnnotation   = api.Group + "/checked"
	placementAnnotation = api.Group + "/checked-placement" // missing after an earlier operator
)

// HasCheckedSpec reports whether the image of the spec has accepted its settings, in a pod with its placement.
func (s *State) HasCheckedSpec() bool {
	stored := s.ConfigMaps[s.Name]
	return stored != nil && stored.Annotations[checkedAnnotation] == s.SettingsHash() &&
		cmp.Or(stored.Annotations[placementAnnotation], s.PlacementHash()) == s.PlacementHash()
}

// ensureSettings keeps a file for each version that is in use. The spec reaches them only after its check.
func (p *planner) ensureSettings() bool {
	stored := p.ConfigMaps[p.Name]
	old := ptr.Deref(stored, corev1.ConfigMap{})
	desired := &corev1.ConfigMap{ObjectMeta: p.Owned(p.KvstoreCluster, p.Name), Data: map[string]string{}}
	desired.Annotations = map[string]string{
		checkedAnnotation: old.Annotations[checkedAnnotation], placementAnnotation: cmp.Or(old.Annotations[placementAnnotation], p.PlacementHash()),
	}
	add := func(name, file string) {
		if file != "" {
			desired.Data[name] = p.WithMembers(file, p.id, max(p.Spec.Members, p.replicas(objects.Voter)))
		}
	}
	keep := func(pod metav1.ObjectMeta) { add(objects.FileOf(pod), old.Data[objects.FileOf(pod)]) }
	for _, set := range p.Sets {
		keep(set.Spec.Template.ObjectMeta)
	}
	for _, m := range p.members {
		if m.pod != nil {
			keep(m.pod.ObjectMeta)
		}
	}
	check, why := p.CheckJob(), "the members or their versions have changed"
	outcome := p.outcomeOf(check)
	if outcome.Succeeded && !p.HasCheckedSpec() {
		desired.Annotations[checkedAnnotation], desired.Annotations[placementAnnotation] = p.SettingsHash(), p.PlacementHash()
		why = "the image accepts them"
	}
	if outcome.Succeeded || p.HasCheckedSpec() {
		add(p.Version(p.id)+".json", objects.JSON(p.Settings()))
	} else {
		add(p.CheckFile(), objects.JSON(p.Settings()))
		why = "they must be checked"
	}
	if objects.Replace(stored, desired) || !maps.Equal(old.Data, desired.Data) {
		return p.do(Save, desired, "Configuring", "saving the settings, because %s", why)
	}
	switch {
	case p.HasCheckedSpec() || !p.admitsJob(check, "the settings cannot be checked"):
	case p.Jobs[check.Name] == nil:
		p.do(Save, check, "CheckingConfig", "checking the settings with %s before a member gets them", p.Spec.Image)
	case outcome.Failed:
		p.need("ConfigRejected", "%s refuses the settings, so no member gets them; the check repeats every 5 minutes: %s", p.Spec.Image, outcome.Message)
	default:
		p.wait("CheckingConfig", "waiting for the check of the settings: %s", outcome.Message)
	}
	return true
}

func (p *planner) outcomeOf(job *batchv1.Job) objects.Outcome {
	if existing := p.Jobs[job.Name]; existing != nil {
		return objects.OutcomeOf(existing, p.Pods)
	}
	return objects.Outcome{}
}

func (p *planner) deleteOldJobs() bool {
	for _, job := range sorted(p.Jobs) {
		isNeeded := job.Name == p.CheckJob().Name && !p.HasCheckedSpec() || p.isStaging() && job.Name == p.RestoreJob(p.id).Name
		if !isNeeded && metav1.IsControlledBy(job, p.KvstoreCluster) && job.DeletionTimestamp == nil {
			p.do(Delete, job, "Configuring", "deleting the Job %s, because it is no longer needed", job.Name)
		}
	}
	return true
}

func (p *planner) endJobs() bool {
	for _, job := range sorted(p.Jobs) {
		if ended := objects.EndJob(job, p.Pods); ended != nil {
			p.do(Save, ended, "Configuring", "ending the Job %s, because a sidecar outlives its program", job.Name)
		}
	}
	return true
}

// ensureExtras notes their kinds in the status, because only those are read.
func (p *planner) ensureExtras() {
	p.plan.Status.Extras = nil
	for _, extra := range p.Cluster.Extras() {
		existing := p.Extras[extra.Kind]
		switch {
		case extra.Desired != nil:
			p.ensure(existing, extra.Desired)
		case existing != nil && metav1.IsControlledBy(existing, p.KvstoreCluster):
			p.do(Delete, existing, "Configuring", "deleting the %s %s, because the spec no longer asks for it", extra.Kind, existing.GetName())
		default:
			continue
		}
		p.plan.Status.Extras = append(p.plan.Status.Extras, extra.Kind)
	}
}

func volumesOf(set *appsv1.StatefulSet) (volumes int) {
	for _, template := range set.Spec.VolumeClaimTemplates {
		volumes, _ = objects.SplitClaimName(template.Name)
	}
	return volumes
}

func (p *planner) ensureSets() bool {
	p.ensure(p.Budgets[p.Name], p.Budget())
	return p.ensure(p.Services[p.Name+"-peers"], p.PeerService()) && p.ensureSet(objects.Voter) && p.ensureSet(objects.Learner)
}

func (p *planner) ensureSet(role objects.Role) bool {
	set, needed := p.Sets[p.SetName(role)], p.neededReplicas(role)
	desired := p.StatefulSet(role, p.id, needed)
	switch {
	case set == nil && role == objects.Learner && (needed+p.Spec.Learners == 0 || p.id.ClusterID == ""):
	case set == nil && !p.HasCheckedSpec():
		return role == objects.Learner
	case !p.ownsClaims(role, needed):
		return false
	case set == nil && p.id.IsCreating() && !p.admitsFounders(p.id, "the members are not started"):
		return false
	case set == nil:
		return p.admitsTemplate(role, desired) && p.do(Save, desired, "Configuring", "creating the StatefulSet %s with %d pods", desired.Name, needed)
	case *set.Spec.Replicas < needed || p.id.IsCreating() && *set.Spec.Replicas != needed:
		return p.setReplicas(role, needed, "Configuring", "setting the StatefulSet %s to %d pods, one for each member", set.Name, needed)
	case !p.updateSet(role, set, desired):
	case p.hasOutdatedClaimTemplate(set) && p.admitsTemplate(role, desired):
		p.takeBackGrowth(set)
		return p.do(Orphan, set, "GrowingVolumes", "recreating the StatefulSet %s, because its claim template cannot change; the pods stay", set.Name)
	}
	return true
}

// updateSet returns true if the StatefulSet has the template of the spec. Pods get the template when they restart, so it must be allowed.
func (p *planner) updateSet(role objects.Role, set, desired *appsv1.StatefulSet) bool {
	next, why := set.DeepCopy(), "it is outdated or was changed"
	next.Spec.UpdateStrategy, next.Spec.PersistentVolumeClaimRetentionPolicy, next.Spec.Ordinals = desired.Spec.UpdateStrategy, nil, nil
	if p.HasCheckedSpec() {
		changed := next.DeepCopy()
		changed.Spec.Template = desired.Spec.Template
		objects.KeepRestart(set.Spec.Template, &changed.Spec.Template)
		if objects.FileOf(set.Spec.Template.ObjectMeta) != objects.FileOf(desired.Spec.Template.ObjectMeta) {
			why = "the image or the settings are new"
		} else if !p.DryRun.Differs(set, changed) {
			return true
		}
		if p.admitsTemplate(role, changed) {
			return p.do(Save, changed, "Updating", "updating the StatefulSet %s, because %s", set.Name, why)
		}
	}
	if p.DryRun.Differs(set, next) {
		p.do(Save, next, "Configuring", "updating the StatefulSet %s, because it was changed", set.Name)
	}
	return false
}

// neededReplicas covers every member that is known or, without a leader, possible.
func (p *planner) neededReplicas(role objects.Role) (count int32) {
	if role == objects.Voter && p.id.IsCreating() {
		return p.id.Founders
	}
	for _, m := range p.members {
		mayBeMember := p.Leader == "" && m.mark(clusterAnnotation) != ""
		isOrphan := (p.Sets[p.SetName(role)] == nil || role == objects.Voter && p.replicas(role) == 0) &&
			(m.runs() || p.Leader == "" && (m.claim != nil || m.wanted && role == objects.Voter))
		if m.role == role && (m.listed != nil || mayBeMember || isOrphan) {
			count = m.ordinal + 1
		}
	}
	return count
}

func (p *planner) setReplicas(role objects.Role, count int32, reason, format string, args ...any) bool {
	set := p.Sets[p.SetName(role)].DeepCopy()
	set.Spec.Replicas = &count
	return p.do(Save, set, reason, format, args...)
}

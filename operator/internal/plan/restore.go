package plan

import (
	"cmp"
	"reflect"

	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
)

// revisionGap separates the revisions of a restored cluster from all that clients have seen.
const revisionGap = 1_000_000_000

func (p *planner) firstOrigin() *objects.Origin {
	if p.Spec.RestoreFrom == nil {
		return nil
	}
	return &objects.Origin{Restore: p.UID, Backup: p.Spec.RestoreFrom, RevisionGap: revisionGap}
}

func (p *planner) isStaging() bool {
	return p.id.IsCreating() && p.id.Origin != nil && !p.id.Origin.Staged
}

func (p *planner) isStagingBackup() bool { return p.isStaging() && p.id.Origin.Backup != nil }

// followRestoreFrom starts an unfinished creation again if the spec now names another origin.
func (p *planner) followRestoreFrom() bool {
	id, origin := p.id, ptr.Deref(p.id.Origin, objects.Origin{})
	isSame := reflect.DeepEqual(origin.Backup, p.Spec.RestoreFrom) || p.Spec.RestoreFrom == nil && (origin.Staged || origin.Restore == p.UID)
	isLost := origin.Staged && p.Claims[id.ClaimName(p.PodName(objects.Voter, 0))] == nil
	if !id.IsCreating() || id.Previous != nil || isSame && !isLost {
		return true
	}
	if id.Origin = p.firstOrigin(); isSame {
		origin.Staged, id.Origin = false, &origin
	}
	if id.Origin == nil || !p.isStaging() {
		id.Volumes = max(p.unusedVolumes(), id.Volumes+1)
	}
	return p.saveIdentity(id, "Creating", "starting again, because spec.restoreFrom has changed or its copy is lost")
}

// ignoresRestoreFrom reports whether the cluster's data does not come from spec.restoreFrom or from a later restore.
func (p *planner) ignoresRestoreFrom() bool {
	origin := ptr.Deref(p.id.Origin, objects.Origin{})
	if p.Spec.RestoreFrom == nil || p.id.ClusterID == "" || reflect.DeepEqual(origin.Backup, p.Spec.RestoreFrom) {
		return false
	}
	return origin.Restore == p.UID || p.first(func(m *member) bool { return m.claim != nil && m.claim.CreationTimestamp.Before(&p.CreationTimestamp) }) != nil
}

// followRestores begins a confirmed restore. The previous cluster returns if that fails, or is withdrawn before a new member can start.
func (p *planner) followRestores() bool {
	set := p.Sets[p.Name]
	isFinal := p.id.Previous != nil && p.id.Origin.Staged && (set == nil || volumesOf(set) == p.id.Volumes)
	continues := p.id.Previous == nil || isFinal
	for _, restore := range sorted(p.Restores) {
		hasRecovered := p.Leader != "" && p.Nodes[p.Leader].ClusterID == restore.Status.Replaces
		hasConsent := restore.IsConfirmed() && !(restore.NeedsOutage() && hasRecovered)
		if p.id.Previous != nil && restore.UID == p.id.Origin.Restore {
			continues = hasConsent || isFinal && !restore.Status.Is(api.Failed)
		} else if hasConsent && restore.Spec.Confirm == p.id.ClusterID && !p.beginRestore(restore) {
			return false
		}
	}
	return continues || p.saveIdentity(*p.id.Previous, "RestoreCancelled",
		"continuing with cluster %s, because its restore has failed or was withdrawn", p.id.Previous.ClusterID)
}

// beginRestore returns true if the restore cannot begin yet.
func (p *planner) beginRestore(restore *api.KvstoreRestore) bool {
	if restore.Spec.From.InPlace {
		return p.beginRecovery(restore)
	}
	origin := &objects.Origin{Restore: restore.UID, Backup: restore.Spec.From.Backup.DeepCopy()}
	revision, obstacle := restore.Status.BackupRevision, ""
	switch survivors := p.plan.Status.Survivors; {
	case !p.HasCheckedSpec():
		obstacle = "the settings have not passed their check"
	case p.first((*member).holdsDeletedClaim) != nil:
		obstacle = "it would stop a pod whose claim has been deleted"
	case origin.Backup != nil:
		origin.Backup = origin.Backup.InCluster(p.id.ClusterID, p.plan.Status.Keyspaces)
	case !p.hasLostQuorum():
		obstacle = "the quorum may have returned"
	case len(survivors) == 0 || survivors[0].Name != restore.Status.Source:
		obstacle = restore.Status.Source + " is no longer the newest survivor that responds: repair it, or create another restore"
	default:
		origin.Survivor, revision = survivors[0].Name, survivors[0].Revision
	}
	if obstacle != "" {
		p.wait("Restoring", "the restore %s waits, because %s", restore.Name, obstacle)
		return true
	}
	origin.RevisionGap = revisionGap + max(0, p.plan.Status.Revision-revision)
	next := objects.Identity{
		Volumes: max(p.unusedVolumes(), volumesAbove(p.ForeignClaims), p.id.Volumes+1), Founders: p.Spec.Members, IsSpread: p.id.IsSpread,
		Origin: origin, Previous: new(p.id), Replaces: p.id.ClusterID,
	}
	var stoppedFirst []client.Object
	if origin.Backup == nil {
		stoppedFirst = p.memberPods()
	}
	step := "the restore " + restore.Name + " does not begin"
	if !p.admitsFounders(next, step) || !p.admits([]client.Object{objects.JobPod(p.RestoreJob(next))}, stoppedFirst, "%s", step) {
		return true
	}
	return p.retireClaims() && p.saveIdentity(next, "Restoring", "replacing cluster %s, as the restore %s confirms", p.id.ClusterID, restore.Name)
}

// stopReplacedCluster waits until no pod uses another set of claims. It never forces a deletion: a pod on a silent host may still serve.
func (p *planner) stopReplacedCluster() bool {
	for _, claim := range sorted(p.Claims) {
		volumes, name := objects.SplitClaimName(claim.Name)
		old := member{pod: p.Pods[name], claim: claim}
		if volumes != p.id.Volumes && old.holdsDeletedClaim() && old.uses(objects.Identity{Volumes: volumes}) {
			return p.needVolume(claim)
		}
	}
	for _, set := range sorted(p.Sets) {
		if volumesOf(set) != p.id.Volumes {
			return (p.id.Previous == nil || !p.id.IsCreating() || p.admitsFounders(p.id, "the previous cluster is not stopped")) &&
				p.do(Delete, set, "Restoring", "stopping the pods of %s, because the cluster gets other volumes; theirs stay", set.Name)
		}
	}
	m := p.first(func(m *member) bool { return m.pod != nil && !m.uses(p.id) })
	switch {
	case m == nil:
		return true
	case m.runs():
		return p.do(Delete, m.pod, "Restoring", "stopping %s, because the cluster gets other volumes", m.name)
	default:
		return p.wait("Restoring", "waiting until %s has stopped; if its host %s is off for good, delete that Node", m.name, m.pod.Spec.NodeName)
	}
}

// stageOrigin puts the data on the first volume before any member starts.
func (p *planner) stageOrigin() bool {
	if !p.isStaging() {
		return true
	}
	id, job, claim := p.id, p.RestoreJob(p.id), p.id.ClaimName(p.PodName(objects.Voter, 0))
	switch outcome := p.outcomeOf(job); {
	case p.Claims[claim] == nil:
		return p.admitsFounders(id, "the data is not restored") && p.do(Save, p.Claim(objects.Voter, claim), "Restoring", "creating the claim %s for the restored data", claim)
	case p.Jobs[job.Name] == nil:
		for _, pod := range sorted(p.Pods) {
			if pod.Labels[objects.ComponentLabel] == "restore" {
				return p.wait("Restoring", "waiting until the pod %s of an earlier attempt is gone", pod.Name)
			}
		}
		return p.admitsJob(job, "the data is not restored") && p.do(Save, job, "Restoring", "restoring the data of %s into the claim %s", cmp.Or(id.Origin.Survivor, "the backup"), claim)
	case outcome.Failed:
		p.plan.Needs = nil // the restore's controller reads only the first
		if id.Origin.Backup != nil && id.Origin.Backup.AllKeyspaces {
			outcome.Message += ". To restore less than all keyspaces, set keyspace or skipKeyspaces"
		}
		return p.need("RestoreFailed", "the Job %s: %s", job.Name, outcome.Message)
	case outcome.Succeeded:
		id.Origin = new(*id.Origin)
		id.Origin.Staged = true
		return p.saveIdentity(id, "Restoring", "starting the members, because the claim %s has the data", claim)
	default:
		return p.admitsJob(job, "the data is not restored") && p.wait("Restoring", "waiting for the Job %s: %s", job.Name, outcome.Message)
	}
}

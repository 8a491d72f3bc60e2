package plan

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
)

// RecoveryRefused is the reason of ActionNeeded if a recovery in place cannot go on.
const RecoveryRefused = "RecoveryRefused"

// RecoveryRequest asks a survivor to continue without the lost members.
func RecoveryRequest(restore *api.KvstoreRestore, isDryRun bool) kvstore.Request {
	return kvstore.Request{
		Method: http.MethodPost, Path: "/cluster/recover", ClusterID: restore.Status.Replaces,
		Body: map[string]any{"lost": append([]string{}, restore.Status.Lost...), "dry_run": isDryRun},
	}
}

// beginRecovery first notes the consent, because the members' new id would otherwise be that of a foreign cluster.
// The servers refuse the call if a lost member has returned, or if another one is silent.
func (p *planner) beginRecovery(restore *api.KvstoreRestore) bool {
	id, source := p.id, restore.Status.Source
	switch {
	case !p.hasLostQuorum() || p.Nodes[source].ClusterID != id.ClusterID:
		p.wait("Restoring", "waiting for %s to recover the cluster", source)
	case !p.isFenced(restore):
	case id.Recovery == nil || id.Recovery.Restore != restore.UID:
		id.Recovery = &objects.Recovery{Restore: restore.UID, From: id.ClusterID}
		return p.saveIdentity(id, "Restoring", "recovering cluster %s, as the restore %s confirms", id.ClusterID, restore.Name)
	default:
		p.plan.Actions = append(p.plan.Actions, Action{
			Note: note("Restoring", "asking %s to continue without %v", source, restore.Status.Lost),
			Verb: Call, Request: RecoveryRequest(restore, false), Node: source, RefusalReason: RecoveryRefused,
		})
	}
	return true
}

// isFenced returns true if the lost members could not form a quorum. Their pods would otherwise serve the old cluster when they return.
func (p *planner) isFenced(restore *api.KvstoreRestore) bool {
	var claims []string
	voters := 0
	for _, m := range p.members {
		isLost := slices.Contains(restore.Status.Lost, m.name)
		if m.role != objects.Voter || !isLost && m.node.ClusterID == "" {
			continue
		}
		voters++
		isNew := m.claim == nil && m.pod == nil || m.claim != nil &&
			(m.claim.Status.Phase == corev1.ClaimPending || restore.CreationTimestamp.Before(&m.claim.CreationTimestamp))
		if isLost && !isNew && !m.node.IsEmpty() {
			claims = append(claims, p.id.ClaimName(m.name))
		}
	}
	if len(claims) <= voters/2 {
		return true
	}
	p.plan.Needs = nil // the restore's controller reads only the first
	return p.need(RecoveryRefused, "the lost members could return as a second cluster: delete %d of the claims %s, and their pods. "+
		"If a host is off for good, delete its Node", len(claims)-voters/2, strings.Join(claims, ", "))
}

func (p *planner) confirmedRecovery() *api.KvstoreRestore {
	for _, restore := range p.Restores {
		if restore.UID == p.id.Recovery.Restore && restore.IsConfirmed() {
			return restore
		}
	}
	return nil
}

// followRecovery records the survivors' new id, or that the old cluster has returned instead.
func (p *planner) followRecovery() bool {
	id, leads := p.id, p.Nodes[p.Leader].ClusterID
	if id.Recovery == nil || id.Recovery.From != id.ClusterID || leads == "" {
		return true
	}
	restore := p.confirmedRecovery()
	if leads == id.ClusterID {
		id.Recovery = nil
		return restore != nil || p.saveIdentity(id, "RestoreCancelled", "continuing with cluster %s, because it has a quorum again", leads)
	}
	id.ClusterID, id.Replaces, id.GivenUp = leads, id.ClusterID, append(slices.Clone(id.GivenUp), id.ClusterID)
	id.Recovery = &objects.Recovery{Restore: id.Recovery.Restore, From: id.Replaces, Keyspaces: map[string]string{}}
	for _, keyspace := range p.Keyspaces {
		if restore != nil && slices.Contains(restore.Status.Keyspaces, keyspace.Name) {
			id.Recovery.Keyspaces[keyspace.Name] = keyspace.ClusterID
		}
	}
	return p.saveIdentity(id, "Created", "the recovered cluster has the id %s", leads)
}

// isGivenUp reports whether a node has the data from before a recovery, and does not serve it.
func (p *planner) isGivenUp(m *member) bool {
	return slices.Contains(p.id.GivenUp, m.node.ClusterID) && !m.node.Synced
}

// recoverKeyspaces first lets the empty nodes join, or the keyspaces would get too few replicas.
func (p *planner) recoverKeyspaces() {
	id := p.id
	if id.Recovery == nil || len(id.Recovery.Keyspaces) == 0 {
		return
	}
	isLeft := false
	for _, keyspace := range p.Keyspaces {
		old, isListed := id.Recovery.Keyspaces[keyspace.Name]
		if !isListed || keyspace.Status != "unavailable" || p.confirmedRecovery() == nil {
			continue
		}
		isLeft = true
		isJoining := func(m *member) bool {
			return m.node.Responds && m.listed != nil && !m.isCurrent() && !m.node.Removed && !p.isGivenUp(m)
		}
		if keyspace.ClusterID != old || p.first(isJoining) != nil {
			p.wait("Restoring", "waiting for the recovery of the keyspace %s%s", keyspace.Name, keyspace.Problem())
			continue
		}
		p.call(http.MethodPost, "/cluster/recover-keyspace", map[string]any{"name": keyspace.Name},
			"Restoring", "recovering the keyspace %s, because it has lost its quorum too", keyspace.Name)
		p.plan.Actions[len(p.plan.Actions)-1].RefusalReason = RecoveryRefused
	}
	if !isLeft {
		id.Recovery = &objects.Recovery{Restore: id.Recovery.Restore, From: id.Recovery.From}
		p.saveIdentity(id, "Restoring", "ending the recovery of the keyspaces %v", slices.Sorted(maps.Keys(p.id.Recovery.Keyspaces)))
	}
}

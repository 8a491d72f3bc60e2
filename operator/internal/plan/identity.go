package plan

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
)

func (p *planner) saveIdentity(id objects.Identity, reason, format string, args ...any) bool {
	return p.overwrite(p.ConfigMaps[p.IdentityName()], p.IdentityMap(id), reason, format, args...)
}

// unusedVolumes returns a number above that of every existing set of claims.
func (p *planner) unusedVolumes() int { return volumesAbove(p.Claims) }

func volumesAbove(claims map[string]*corev1.PersistentVolumeClaim) (next int) {
	for name := range claims {
		volumes, _ := objects.SplitClaimName(name)
		next = max(next, volumes+1)
	}
	return next
}

// identityOfClaims returns the newest cluster that the claims name, and whether any claim may have current data.
func (p *planner) identityOfClaims() (found objects.Identity, hasData bool) {
	for _, claim := range sorted(p.Claims) {
		if claim.Annotations[retiredAnnotation] != "" || claim.DeletionTimestamp != nil {
			continue
		}
		hasData = true
		volumes, _ := objects.SplitClaimName(claim.Name)
		if id := claim.Annotations[clusterAnnotation]; id != "" && volumes >= found.Volumes {
			found = objects.Identity{ClusterID: id, Volumes: volumes}
		}
	}
	return found, hasData
}

// readIdentity refuses an old copy of the ConfigMap, which would bring back a replaced cluster or permit a new one.
func (p *planner) readIdentity() (objects.Identity, error) {
	stored := p.ConfigMaps[p.IdentityName()]
	found, _ := p.identityOfClaims()
	if stored == nil {
		return objects.Identity{}, nil
	}
	id, err := objects.ParseIdentity(stored)
	if err != nil {
		return found, err
	}
	namesRetired := slices.ContainsFunc(sorted(p.Claims), func(claim *corev1.PersistentVolumeClaim) bool {
		volumes, _ := objects.SplitClaimName(claim.Name)
		return volumes == id.Volumes && claim.Annotations[retiredAnnotation] != ""
	})
	known := []string{"", id.ClusterID, id.Replaces}
	if namesRetired || !slices.Contains(known, found.ClusterID) || !slices.Contains(known, p.Status.ClusterID) {
		return found, fmt.Errorf("the ConfigMap %s names another cluster than the claims or the status", stored.Name)
	}
	return id, nil
}

// ensureIdentity permits a new cluster only if there is no trace of an earlier one.
func (p *planner) ensureIdentity() bool {
	if p.ConfigMaps[p.IdentityName()] != nil {
		return true
	}
	set := p.Sets[p.Name]
	if set != nil && isForeign(set) {
		return p.adopt(set)
	}
	found, hasData := p.identityOfClaims()
	if known := p.Status.ClusterID; known != "" && known != found.ClusterID {
		found = objects.Identity{ClusterID: known, Volumes: p.unusedVolumes(), Replaces: found.ClusterID}
		if set != nil {
			found.Volumes = volumesOf(set)
		}
	}
	switch {
	case found.ClusterID != "":
		return p.saveIdentity(found, "Continuing", "continuing with the existing cluster %s", found.ClusterID)
	case !hasData && set == nil:
		id := objects.Identity{Volumes: p.unusedVolumes(), Founders: p.Spec.Members, Origin: p.firstOrigin(), IsSpread: p.SpreadsVoters()}
		return p.saveIdentity(id, "Creating", "creating a cluster, because no volume of an earlier one exists")
	default:
		return p.need("ForeignCluster", "the claims with this name may have the data of another installation: choose another name, "+
			"or install their chart again to adopt it")
	}
}

// checkDomain keeps a new cluster from getting names that do not resolve. An existing one continues with those that it has.
func (p *planner) checkDomain() bool {
	return p.DomainProblem == "" || p.need("WrongClusterDomain", "%s", p.DomainProblem) || p.ConfigMaps[p.IdentityName()] != nil
}

// noteSpread records that each voter has its own host, so that this can be required from now on.
func (p *planner) noteSpread() bool {
	id := p.id
	isUnplaced := func(m *member) bool {
		return m.role == objects.Voter && (m.wanted || m.expected) && (!m.runs() || m.pod.Spec.NodeName == "")
	}
	if id.IsSpread && !p.SpreadsVoters() {
		id.IsSpread = false
		return p.saveIdentity(id, "Configuring", "noting that voters may share a host")
	}
	if id.IsSpread || id.ClusterID == "" || !p.SpreadsVoters() || p.first(isUnplaced) != nil || p.sharedHost() != "" {
		return true
	}
	id.IsSpread = true
	return p.saveIdentity(id, "Configuring", "noting that each voter has its own host")
}

// closeWhileCreating keeps clients away while a loss of the volumes would yield another cluster.
func (p *planner) closeWhileCreating() bool {
	return !p.id.IsCreating() || p.ensure(p.Services[p.Name], p.ClientService(false))
}

func (p *planner) checkOneCluster() bool {
	id := cmp.Or(p.id.ClusterID, p.Nodes[p.Leader].ClusterID)
	m := p.first(func(m *member) bool {
		return id != "" && m.node.ClusterID != "" && m.node.ClusterID != id && !p.isGivenUp(m)
	})
	return m == nil || p.need("ForeignCluster", "%s has the data of cluster %s, not %s: check which volume the claim %s has",
		m.name, m.node.ClusterID, id, p.id.ClaimName(m.name))
}

// awaitCluster records the id as soon as the members have one.
func (p *planner) awaitCluster() {
	id := p.id
	unrestored := slices.IndexFunc(p.Keyspaces, func(keyspace kvstore.Keyspace) bool { return keyspace.Status != "ok" })
	switch {
	case p.Leader != "" && id.Origin != nil && p.leaderStatus().Revision < id.Origin.RevisionGap:
		p.need("RestoreFailed", "the members have created an empty cluster, because the claim %s lost the restored data",
			id.ClaimName(p.PodName(objects.Voter, 0)))
	case id.Origin != nil && unrestored >= 0: // the first member must keep the backup's key until then
		p.wait("Restoring", "waiting for the keyspace %s%s", p.Keyspaces[unrestored].Name, p.Keyspaces[unrestored].Problem())
	case p.Leader != "":
		id.ClusterID, id.Previous = p.Nodes[p.Leader].ClusterID, nil
		p.saveIdentity(id, "Created", "the cluster has the id %s", id.ClusterID)
	case id.IsCreating() && id.Founders != p.Spec.Members &&
		p.first(func(m *member) bool { return m.node.ClusterID != "" || m.isReady() }) == nil:
		id.Founders = p.Spec.Members
		p.saveIdentity(id, "Creating", "creating the cluster with %d members, because the spec has changed", id.Founders)
	default:
		m := cmp.Or(p.first(func(m *member) bool { return m.expected && !m.node.Responds }), p.members[0])
		p.wait("Creating", "waiting for %s: %s", m.name, m.problem())
	}
}

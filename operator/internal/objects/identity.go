package objects

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	api "kvstore/operator/api/v1alpha1"
)

// Identity says which cluster a name stands for. It is stored in a ConfigMap without an owner, and so outlives the resource and the
// volumes. Each step of a creation or a restore is one write of it.
type Identity struct {
	// Empty until the cluster exists. Afterwards, no member can create another one.
	ClusterID string `json:"clusterId,omitempty"`
	// The number of the set of claims. Each restore gets a new one.
	Volumes int `json:"volumes"`
	// The number of voters at creation; 0 for an adopted cluster.
	Founders int32   `json:"founders,omitempty"`
	Origin   *Origin `json:"origin,omitempty"`
	// The StatefulSet of the plain chart that may be taken over.
	Adopted types.UID `json:"adopted,omitempty"`
	// The id of the cluster that a restore replaces or has replaced.
	Replaces string `json:"replaces,omitempty"`
	// The voters may be required to have different hosts. Otherwise, the volumes of two may be tied to one.
	IsSpread bool `json:"spread,omitempty"`
	// The last recovery on these volumes.
	Recovery *Recovery `json:"recovery,omitempty"`
	// The ids before each recovery. The volumes of lost members still have them.
	GivenUp []string `json:"givenUp,omitempty"`
	// The cluster that returns if the restore fails.
	Previous *Identity `json:"previous,omitempty"`
}

// Origin is the source of a restored cluster.
type Origin struct {
	Restore     types.UID         `json:"restore,omitempty"` // the KvstoreCluster for spec.restoreFrom
	Survivor    string            `json:"survivor,omitempty"`
	Backup      *api.BackupSource `json:"backup,omitempty"`
	RevisionGap int64             `json:"revisionGap"`
	Staged      bool              `json:"staged,omitempty"` // the first member's volume has the data
}

// Recovery lets the survivors of a lost quorum continue on their volumes. They get a new cluster id.
type Recovery struct {
	Restore types.UID `json:"restore"`
	From    string    `json:"from"` // the old id
	// The ids of the keyspaces that must be recovered too, by name. Each gets a new one.
	Keyspaces map[string]string `json:"keyspaces,omitempty"`
}

const identityKey = "identity.json"

// IsCreating reports whether the members may create a cluster.
func (id Identity) IsCreating() bool { return id.ClusterID == "" && id.Founders > 0 }

// VolumeName is the name of the claim template.
func (id Identity) VolumeName() string {
	if id.Volumes == 0 {
		return "data"
	}
	return fmt.Sprint("data", id.Volumes)
}

// ClaimName is the name that the StatefulSet gives to the claim of a pod.
func (id Identity) ClaimName(pod string) string { return id.VolumeName() + "-" + pod }

// SplitClaimName reverses ClaimName.
func SplitClaimName(name string) (volumes int, pod string) {
	template, pod, _ := strings.Cut(name, "-")
	volumes, _ = strconv.Atoi(strings.TrimPrefix(template, "data"))
	return volumes, pod
}

var claimName = regexp.MustCompile(`^data([1-9][0-9]{0,5})?-(.*?)(-learners)?-[0-9]$`)

// RoleOfClaim returns "" unless a member could use a claim with this name.
func (c Cluster) RoleOfClaim(name string) Role {
	switch parts := claimName.FindStringSubmatch(name); {
	case parts == nil || parts[2] != c.Name:
		return ""
	case parts[3] == "":
		return Voter
	default:
		return Learner
	}
}

// IdentityName is the name of the ConfigMap.
func (c Cluster) IdentityName() string { return c.Name + "-identity" }

// IdentityMap stores an identity.
func (c Cluster) IdentityMap(id Identity) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: c.Kept(c.IdentityName()), Data: map[string]string{identityKey: JSON(id)}}
}

// ParseIdentity reverses IdentityMap.
func ParseIdentity(stored *corev1.ConfigMap) (id Identity, err error) {
	if err := json.Unmarshal([]byte(stored.Data[identityKey]), &id); err != nil {
		return Identity{}, fmt.Errorf("the ConfigMap %s is damaged: %w", stored.Name, err)
	}
	return id, nil
}

package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	api "kvstore/operator/api/v1alpha1"
)

func sharesFiles(a, b api.BackupSpec) bool {
	isSamePlace := a.To.ClaimName == b.To.ClaimName && (a.To.Rclone == nil ||
		strings.TrimRight(a.To.Rclone.Path, "/") == strings.TrimRight(b.To.Rclone.Path, "/") && a.To.Rclone.SecretName == b.To.Rclone.SecretName)
	return isSamePlace && a.Cluster == b.Cluster && (a.Keyspace == b.Keyspace || a.OnlyKeyspace() == "" || b.OnlyKeyspace() == "")
}

// retention returns the rules that keep what any backup with the same files keeps, and the names of the others.
// The rival is an older one whose encryption differs. The agents compare the keys themselves.
// The agent does that too, but not in the image of an earlier release, and not before the other agent has started.
func (o *operator) retention(ctx context.Context, backup *api.KvstoreBackup) (keep string, sharers []string, rival string, err error) {
	var backups map[string]*api.KvstoreBackup
	if err := list(ctx, o.live, backup.Namespace, nil, &api.KvstoreBackupList{}, &backups); err != nil {
		return "", nil, "", err
	}
	keep = backup.Spec.Keep
	for _, name := range slices.Sorted(maps.Keys(backups)) {
		other := backups[name]
		if name == backup.Name || !sharesFiles(backup.Spec, other.Spec) {
			continue
		}
		isLater := other.CreationTimestamp.Before(&backup.CreationTimestamp) || other.CreationTimestamp.Equal(&backup.CreationTimestamp) && name < backup.Name
		if isLater && (other.Spec.KeySecretName == "") != (backup.Spec.KeySecretName == "") {
			rival = name
		}
		keep, sharers = combineRules(keep, other.Spec.Keep), append(sharers, name)
	}
	return keep, sharers, rival, nil
}

// combineRules takes the higher count of each rule. No rules mean that all files stay.
func combineRules(a, b string) string {
	if a == "" || b == "" {
		return ""
	}
	counts := map[string]int{}
	for rule := range strings.SplitSeq(a+","+b, ",") {
		name, text, _ := strings.Cut(rule, "=")
		count, _ := strconv.Atoi(text)
		counts[name] = max(counts[name], count)
	}
	var rules []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		rules = append(rules, fmt.Sprint(name, "=", counts[name]))
	}
	return strings.Join(rules, ",")
}

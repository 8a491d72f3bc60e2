package tests

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/tests/bed"
)

func TestPlainChartAndAdoption(t *testing.T) {
	s := newSite(t)
	s.imitateCertManager()
	s.createClaim("backups")
	s.helm("install", "kv", plainChart, "--set=tls.issuerRef.name=ca,alerts.enabled=true,backup.claimName=backups")
	load := s.startLoad()
	s.call("GET", "/kv/_kvstore/backup/default", "", nil)
	s.call("POST", "/keyspaces", `{"name": "events"}`, nil)
	s.call("GET", "/kv/_kvstore/backup/default/events", "", nil)
	s.call("DELETE", "/keyspaces/events", "", nil)
	for _, values := range []string{"replicas=5", `etcdApi=true,config.limits\.watches_max=1000`} {
		s.helm("upgrade", "kv", plainChart, "--reuse-values", "--set="+values)
		s.kubectl("rollout", "status", "statefulset/kv", "--timeout=3m")
	}

	shape := func() string {
		return s.kubectl("get", "sts/kv", "svc/kv", "svc/kv-peers", "pdb/kv", "-o=jsonpath={..selector} {..serviceName} {.items[*].spec.ports}")
	}
	claims, before := s.claims(), shape()
	s.declare("deletionPolicy: Delete")
	s.reports(api.ActionNeeded, "ForeignCluster")
	s.kubectl("delete", "kvc", "kv")
	s.declare("members: 5, etcdApi: true")
	s.kubectl("annotate", "kvc", "kv", "kvstore.internal/adopt=kv-root-tls")
	s.healthy()
	s.equal(s.claims(), claims)
	s.equal(shape(), before)
	s.replaceCA("tls: {caOverlap: 1s}")
	load.verify()
}

func TestServiceKeysOfChartsBackup(t *testing.T) {
	t.Parallel()
	s := newNamespace(t)
	s.imitateCertManager()
	s.createClaim("backups")
	s.helm("install", "kv", plainChart, "--set=tls.issuerRef.name=ca,backup.claimName=backups,backup.tokenSecretName=tokens")
	s.call("POST", "/keyspaces", `{"name": "events"}`, nil)
	var first, second struct{ Key string }
	s.call("POST", "/auth/keys", "{}", &first)
	s.call("POST", "/keyspaces/events/auth/keys", "{}", &second)
	s.kubectl("create", "secret", "generic", "tokens", "--from-literal=token="+first.Key, "--from-literal=events.token="+second.Key)
	s.call("GET", "/kv/_kvstore/backup/default", "", nil)
	s.call("GET", "/kv/_kvstore/backup/default/events", "", nil)
}

func TestValidation(t *testing.T) {
	t.Parallel()
	s := newNamespace(t)
	const (
		cluster = "image: x, "
		backup  = "cluster: kv, to: {claimName: b}, "
		restore = "cluster: kv, from: "
	)
	// A case with the name "old" is a change of these.
	s.apply("%s", manifest("Cluster", "old", cluster+"tls: {caGeneration: 1}"))
	s.apply("%s", manifest("Cluster", "sealed", cluster+"encryption: {secretName: a}"))
	s.attach("Backup", "old", "to: {claimName: b}")
	s.attach("Restore", "old", "from: {survivors: true}")
	s.attach("Keyspace", "old", "")
	for _, c := range [][4]string{
		{"Cluster", "a", "members: 3", "spec.image: Required"},
		{"Cluster", "a", cluster + "member: 3", "unknown field.*spec.member"},
		{"Cluster", strings.Repeat("a", 41), cluster, "metadata.name.*at most 40"},
		{"Cluster", "a.b", cluster, "metadata.name"},
		{"Cluster", "a-peers", cluster, "metadata.name must not end"},
		{"Cluster", "a", cluster + "members: 2", "spec.members: Unsupported value: 2"},
		{"Cluster", "a", cluster + "learners: 11", "spec.learners.*10"},
		{"Cluster", "a", cluster + "upgrade: {holdLevelFor: 1d}", "spec.upgrade.holdLevelFor.*such as"},
		{"Cluster", "a", cluster + "storage: {size: 10}", "spec.storage.size.*at least 1Gi"},
		{"Cluster", "old", cluster + "storage: {size: 9Gi}", "spec.storage.size.*cannot shrink"},
		{"Cluster", "old", cluster, "spec.tls.caGeneration.*cannot decrease"},
		{"Cluster", "old", cluster + "encryption: {secretName: a}", "spec.encryption.*fixed"},
		{"Cluster", "sealed", cluster, "spec.encryption.*fixed"},
		{"Cluster", "sealed", cluster + "encryption: {secretName: b}", "spec.encryption.*fixed"},
		{"Cluster", "old", cluster + "restoreFrom: {claimName: b}", "spec.restoreFrom.*only at creation"},
		{"Cluster", "a", cluster + "restoreFrom: {}", "spec.restoreFrom.*exactly one"},
		{"Cluster", "a", cluster + "tls: {extraNames: ['a b']}", "spec.tls.extraNames.*DNS names"},
		{"Cluster", "a", cluster + "config: {auth: '{}'}", "spec.config.*must not set"},
		{"Cluster", "a", cluster + "config: {tls.peers: 'off'}", "spec.config.*must not set"},
		{"Cluster", "a", cluster + "config: {apis.0.listen: x}", "spec.config.*only the options"},
		{"Cluster", "a", cluster + "replaceMembers: [kv-0]", "spec.replaceMembers.*not names"},
		{"Cluster", "a", cluster + "autoReplaceAfter: 5s", "spec.autoReplaceAfter.*at least 1m"},
		{"Cluster", "a", cluster + "deletionPolicy: delete", "spec.deletionPolicy: Unsupported"},
		{"Cluster", "a", cluster + "service: {type: ExternalName}", "spec.service.type: Unsupported"},
		{"Backup", "a", "cluster: kv, to: {claimName: b, " + inS3 + "}", "spec.to.*exactly one"},
		{"Backup", "a", "cluster: kv, to: {rclone: {path: /tmp, secretName: a, image: x}}", "spec.to.rclone.path.*REMOTE:PATH"},
		{"Backup", "old", "cluster: other, to: {claimName: b}", "spec.cluster.*cannot change"},
		{"Backup", "old", backup + "keyspace: other", "spec.keyspace.*cannot change"},
		{"Backup", "a", "cluster: kv, claimSize: 1Gi, to: {" + inS3 + "}", "spec.claimSize.*needs to.claimName"},
		{"Backup", "a", backup + "claimSize: 5", "spec.claimSize.*at least"},
		{"Backup", "a", backup + "base: 1s", "spec.base.*at least"},
		{"Backup", "a", backup + "changes: 0s", "spec.changes.*between"},
		{"Backup", "a", backup + "keep: days=7", "spec.keep.*such as"},
		{"Backup", "a", backup + "verifySchedule: weekly", "spec.verifySchedule.*such as"},
		{"Restore", "a", restore + "{survivors: false}", "spec.from.*exactly one"},
		{"Restore", "old", restore + "{backup: {claimName: b}}", "spec.from.*cannot change"},
		{"Restore", "a", restore + "{backup: {claimName: b, until: noon}}", "spec.from.backup.until.*date-time"},
		{"Restore", "a", restore + "{backup: {claimName: b, clusterId: kv}}", "spec.from.backup.clusterId.*uuid"},
		{"Restore", "a", restore + "{backup: {claimName: b, until: '2026-03-01T12:00:00Z', revision: 5}}", "spec.from.backup.*only one"},
		{"Backup", "a", backup + "keyspace: other, allKeyspaces: true", "spec.allKeyspaces.*cannot be combined"},
		{"Restore", "a", restore + "{backup: {claimName: b, allKeyspaces: true, revision: 5}}", "allKeyspaces.*use until"},
		{"Restore", "a", restore + "{backup: {claimName: b, skipKeyspaces: [a], revision: 5}}", "skipKeyspaces.*use until"},
		{"Restore", "a", restore + "{backup: {claimName: b, skipKeyspaces: [a], keyspace: b}}", "keyspace.*cannot be combined"},
		{"Restore", "a", restore + "{backup: {claimName: b, allKeyspaces: true, keyspace: b}}", "keyspace.*cannot be combined"},
		{"Restore", "a", restore + "{backup: {claimName: b}, inPlace: true}", "inPlace.*needs survivors"},
		{"Keyspace", "default", "cluster: kv", "must not be default"},
		{"Keyspace", "old", "cluster: kv, name: other", "spec.name.*cannot change"},
		{"Keyspace", "a", "cluster: kv, bytesMax: -1", "spec.bytesMax.*negative"},
		{"Mirror", "a", "cluster: kv, from: {servers: [east]}", "spec.from.servers"},
	} {
		_, err := bed.Run("---\n"+manifest(c[0], c[1], c[2]), "kubectl", "-n", s.namespace, "apply", "--dry-run=server", "-f", "-")
		if !regexp.MustCompile(c[3]).MatchString(fmt.Sprint(err)) {
			t.Errorf("%v: got %v", c, err)
		}
	}
	for _, c := range [][3]string{
		{plainChart, "replicas=2", "/replicas"}, {plainChart, "replica=3", "'replica' not allowed"},
		{plainChart, "config.bootstrap=true", "sets bootstrap itself"}, {operatorChart, "scope=all", "/scope"},
		{plainChart, "encryption.secretName=a,backup.claimName=b", "set backup.keySecretName, or backup.allowPlaintext"},
	} {
		if _, err := bed.Run("", "helm", "template", "kv", c[0], "--set="+c[1]); !strings.Contains(fmt.Sprint(err), c[2]) {
			t.Errorf("%v: got %v", c, err)
		}
	}
	s.run(s.helm("template", "kv", plainChart, "--set=encryption.secretName=a,storage.className=b,backup.keySecretName=c,backup.keep=last=2",
		`--set-json=backup.rclone={"path": "s3:b", "secretName": "s3", "image": "x"}`), "kubectl", "apply", "--dry-run=server", "--warnings-as-errors", "-f", "-")
}

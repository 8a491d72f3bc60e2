// Goal: the clusters and backups of the last release survive an upgrade of the operator and of the image, in either order.
// Method: that release's operator, charts and programs create them.
package tests

import (
	"slices"
	"testing"

	api "kvstore/operator/api/v1alpha1"
)

// It runs alone, because it installs the earlier definitions.
func TestUpgradeOfOperator(t *testing.T) {
	s, system := newNamespace(t), site{T: t, namespace: "kvstore-system"}
	system.helm("install", "kvstore-operator", *previous+"/charts/kvstore-operator", "--set=image="+previousImage, "--wait")
	t.Cleanup(func() { system.helm("uninstall", "kvstore-operator", "--wait") })
	early, sealed := s.named("early"), s.named("sealed")
	s.createKey("master")
	for name, spec := range map[string]string{"kv": "", "early": "members: 1", "sealed": "members: 1, encryption: {secretName: master}"} {
		s.apply("%s", manifest("Cluster", name, "image: '"+previousImage+"', "+spec))
	}
	s.attach("Backup", "kv", "to: {claimName: backups}, claimSize: 1Gi")
	early.attach("Backup", "early", "allKeyspaces: true, to: {claimName: early}, claimSize: 1Gi")
	sealed.attach("Backup", "sealed", "to: {claimName: sealed}, claimSize: 1Gi")
	scopes := s.storeBackups()
	s.healthy()
	s.fillKeyspaces("events")
	load := s.startLoad()
	s.awaitBackup("kv")
	sealed.awaitBackup("sealed")
	early.healthy()
	early.change("image: " + image)
	early.awaitBackup("early")
	files, before := s.backupFiles("backups"), slices.Concat(s.incarnations(), early.incarnations(), sealed.incarnations())

	system.helm("upgrade", "kvstore-operator", operatorChart, "--reuse-values", "--set=image="+operatorImage, "--wait")
	reaches[api.KvstoreBackup](s, "kv", api.Ready, "^Current.*all keyspaces")
	for name, scope := range scopes {
		s.until(name+" has a scope", func() bool { return get[api.KvstoreBackup](s, name).Status.Scope != "" })
		s.equal(name+": "+get[api.KvstoreBackup](s, name).Status.Scope, name+": "+scope)
	}
	s.kubectl("patch", "kvb/create", "--type=merge", "-p", "spec: {keyspace: default}")
	s.until("a later choice holds", func() bool { return get[api.KvstoreBackup](s, "create").Status.Scope == "the keyspace default" })
	early.awaitBackup("early")
	reaches[api.KvstoreBackup](s, "sealed", api.Ready, "^NeedsKey: the earlier agent")
	s.equal(slices.Concat(s.incarnations(), early.incarnations(), sealed.incarnations()), before)

	sealed.change("image: " + image)
	reaches[api.KvstoreBackup](s, "sealed", api.Ready, "^NeedsKey: nothing is backed up")
	sealed.attach("Backup", "sealed", "to: {claimName: sealed}, keySecretName: master")
	sealed.awaitBackup("sealed")
	s.change("image: " + image)
	load.verify()
	s.awaitBackup("kv")
	s.equal(slices.DeleteFunc(files, func(file string) bool { return slices.Contains(s.backupFiles("backups"), file) }), "[]")
	load.site = s.named("copy")
	load.create("restoreFrom: {claimName: backups}")
	load.verifyStored()
	load.verifyKeyspaces("events")
}

// storeBackups writes backups of a missing cluster in each way that Kubernetes records differently. It returns their right scopes.
func (s site) storeBackups() map[string]string {
	const spec, all, one = "cluster: missing, to: {claimName: b}", "all keyspaces", "the keyspace default"
	scopes := map[string]string{}
	store := func(name, spec, scope string, verb ...string) {
		s.run("---\n"+manifest("Backup", name, spec), slices.Concat([]string{"kubectl", "-n", s.namespace}, verb, []string{"-f", "-"})...)
		reaches[api.KvstoreBackup](s, name, api.Current, "^Waiting")
		scopes[name] = scope
	}
	store("create", spec, all, "create")
	store("server", spec, all, "apply", "--server-side")
	store("server-chosen", spec+", keyspace: default", one, "apply", "--server-side")
	store("client-chosen", spec+", keyspace: default", one, "apply")
	store("other", spec+", keyspace: events", "the keyspace events", "create")
	return scopes
}

package tests

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/tests/bed"
)

// follow runs the commands of one section of a page.
func (s site) follow(page, heading string) string {
	s.Helper()
	_, section, _ := strings.Cut(string(bed.Must(os.ReadFile(page))), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	script := ""
	for _, block := range regexp.MustCompile("(?s)```bash test=operator/tests/guide_test.go\n(.*?)```").FindAllStringSubmatch(section, -1) {
		script += block[1]
	}
	s.check(unless(script != "", "%s has no commands under %q", page, heading))
	output := s.run("", "bash", "-euo", "pipefail", "-c", script)
	s.Logf("%s:\n%s", heading, output)
	return output
}

// It needs the guests, for kubectl exec.
func TestGuide(t *testing.T) {
	const page = "docs/operate/kubernetes.md"
	s := site{T: t, namespace: "default", name: "kv"}
	s.follow(page, "Start a cluster")
	s.healthy()
	s.follow(page, "Connect an application")
	s.startS3(kube.Dir + "/offsite")
	s.attach("Backup", "offsite", "to: {"+inS3+"}")
	reaches[api.KvstoreBackup](s, "offsite", api.Current, "^Current")
	s.kubectl("delete", "kvb", "offsite") // an emulated rclone takes a whole core

	load, term := s.startLoad(), s.term()
	s.follow(page, "Upgrade or change settings")
	s.healthy()
	s.equal(s.member("kv-0").Image, nextImage)
	t.Log("changes of the leader:", s.term()-term)
	load.verify()

	load, leader := s.startLoad(), s.status().Leader
	s.replaced(leader, func() { s.loseVolumes(leader) })
	load.verify()
	s.awaitBackup("kv")
	s.follow(page, "Back up")
	s.follow(page, "Restore")
	s.healthy()
	load.verifyStored()
	s.awaitBackup("kv")
	s.follow(page, "Checking the result")
	claims := s.claims()
	s.kubectl("delete", "-f", "deploy/kubernetes/example.yaml")
	s.equal(s.claims(), claims)
}

// It needs the guests too.
func TestGuideForChart(t *testing.T) {
	const page = "docs/operate/kubernetes-chart.md"
	s := newNamespace(t)
	s.run("", "kubectl", "config", "set-context", "--current", "--namespace="+s.namespace)
	work := t.TempDir()
	for _, name := range []string{"docs", "deploy"} {
		s.check(os.Symlink(bed.Must(filepath.Abs(name)), work+"/"+name))
	}
	t.Chdir(work)
	s.follow(page, "Install")
	load := s.startLoad()
	s.follow(page, "Back up")
	s.call("GET", "/kv/_kvstore/backup/default", "", nil)
	s.follow(page, "Checking the result")
	load.verify()
}

// It runs alone, because it installs the definitions.
func TestPlatformPage(t *testing.T) {
	const page = "docs/operate/kubernetes-platform.md"
	s := site{T: t, name: "kv"}.sibling("team")
	s.follow(page, "Install for some namespaces")
	defer site{T: t, namespace: "kvstore-system"}.helm("uninstall", "kvstore-operator")
	s.kubectl("create", "rolebinding", "owner", "--clusterrole=admin", "--user=owner")
	// cert-manager grants this to all administrators.
	s.kubectl("create", "role", "certificates", "--resource=certificates.cert-manager.io", "--verb=*")
	s.kubectl("create", "rolebinding", "certificates", "--role=certificates", "--user=owner")
	t.Setenv("HELM_KUBEASUSER", "owner")
	s.follow(page, "Install as a namespace's administrator")
	s.declare("members: 1")
	s.follow(page, "Checking the result")
	s.equal(s.status().Current, "1/1")
}

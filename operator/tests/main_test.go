// Goal: no sequence of changes and faults loses a write or makes a second cluster.
// Method: each test has its own namespace, hosts and operator on a real control plane. See README.md.
package tests

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"kvstore/operator/tests/bed"
)

// The operator takes the second name for an upgrade.
const (
	image         = "localhost/kvstore:0.4.0"
	nextImage     = "localhost/kvstore:next"
	backupImage   = "localhost/kvstore-backup:0.4.0"
	operatorImage = "localhost/kvstore-operator:0.4.0"
	previousImage = "localhost/kvstore:previous" // has the operator too
)

var (
	dir      = flag.String("dir", "", "folder for logs and volumes")
	programs = flag.String("programs", "", "folder with bin and lib of this version")
	previous = flag.String("previous", "", "the same for the last release, and its charts")
	ipv6     = flag.Bool("ipv6", false, "give the cluster only IPv6")
	guests   = flag.String("guests", "", "folder of make-guest")
	fault    = flag.String("fault", "", "kill: kill the operator after each action; lag: give it outdated objects; previous: use the earlier operator and charts")
	patience = flag.Duration("patience", 5*time.Minute, "limit of each wait")

	operatorChart, plainChart = "deploy/helm/kvstore-operator", "deploy/helm/kvstore"

	ctx  = context.Background()
	kube *bed.Bed
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *fault == "previous" {
		*programs, operatorChart, plainChart = *previous, *previous+"/charts/kvstore-operator", *previous+"/charts/kvstore"
	}
	kube = bed.Start(*dir, *guests, *ipv6, map[string]string{
		image: *programs, nextImage: *programs, backupImage: *programs, operatorImage: *programs, previousImage: *previous,
	})
	if flag.NArg() > 0 {
		shell := exec.Command(flag.Arg(0), flag.Args()[1:]...)
		shell.Stdin, shell.Stdout, shell.Stderr = os.Stdin, os.Stdout, os.Stderr
		if err := shell.Run(); err != nil {
			log.Fatal(err)
		}
		return
	}
	installDefinitions()
	bed.Must(bed.Run(foreignDefinition("cert-manager.io", "Certificate")+foreignDefinition("monitoring.coreos.com", "PodMonitor")+
		foreignDefinition("monitoring.coreos.com", "PrometheusRule"), "kubectl", "apply", "-f", "-"))
	m.Run()
}

func installDefinitions() {
	bed.Must(bed.Run("", "helm", "install", "kvstore-operator", operatorChart, "-n", "kvstore-system", "--create-namespace", "--set=replicas=0"))
	bed.Must(bed.Run("", "helm", "uninstall", "kvstore-operator", "-n", "kvstore-system"))
	bed.Must(bed.Run("", "kubectl", "wait", "--for=condition=Established", "-f", operatorChart+"/definitions"))
}

func foreignDefinition(group, kind string) string {
	return fmt.Sprintf(`---
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: %ss.%s},
 spec: {group: %[2]s, scope: Namespaced, names: {kind: %[3]s, plural: %[1]ss}, versions: [
  {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}
`, strings.ToLower(kind), group, kind)
}

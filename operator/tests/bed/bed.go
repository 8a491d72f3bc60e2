// Package bed runs Kubernetes on kvstore, in the empty namespaces that scripts/test-kubernetes creates.
package bed

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/pki"
)

// Gateway is the address of the control plane, of DNS and of the tests, as pods see them. Start sets it.
var Gateway string

// network has the addresses of one IP family. They exist only in the bed's own namespaces.
type network struct {
	gateway, podBits     string
	pod                  string // a format for two bytes
	services, apiService string
	addressFlags         string
}

var networks = map[bool]network{
	false: {"10.99.0.1", "/16", "10.99.%d.%d", "10.96.0.0/24", "10.96.0.1", ""},
	true:  {"fd99::1", "/64", "fd99::%x:%x", "fd96::/120", "fd96::1", " nodad"},
}

// LaggingPort serves the Kubernetes API with watches that are late.
const LaggingPort = "8443"

const (
	adminToken = "bed-admin" // make-guest has it too
	interval   = 100 * time.Millisecond
)

// Bed is a running cluster. It has no Stop: all its processes end with the PID namespace.
type Bed struct {
	client.Client
	Cache cache.Cache
	Dir   string
	// Images maps the name of an image to a folder with its bin and lib, for pods that run as processes.
	Images map[string]string

	network
	hasGuests bool
	serving   pki.Pair
	ca        pki.Pair
	pods      sync.Map // *podRunner by UID
	lostHosts sync.Map
}

var ctx = context.Background()

// Must panics after an error. It is for faults of the test bed, not of what is tested.
func Must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// Run returns the output of a command. An error includes its messages.
func Run(input string, command ...string) (string, error) {
	var messages strings.Builder
	limited, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	program := exec.CommandContext(limited, command[0], command[1:]...)
	program.Stdin, program.Stderr = strings.NewReader(input), &messages
	output, err := program.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(command, " "), err, output, &messages)
	}
	return string(output), err
}

func ip(commands ...string) { Must(Run(strings.Join(commands, "\n"), "ip", "-batch", "-")) }

func await(what string, try func() error) {
	for deadline := time.Now().Add(15 * time.Minute); ; time.Sleep(5 * interval) {
		if err := try(); err == nil {
			return
		} else if time.Now().After(deadline) {
			log.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

func (b *Bed) write(name, content string) string {
	path := filepath.Join(b.Dir, name)
	check(os.MkdirAll(filepath.Dir(path), 0o755))
	check(os.WriteFile(path, []byte(content), 0o644))
	return path
}

func (b *Bed) openLog(name string) *os.File {
	check(os.MkdirAll(filepath.Dir(b.Dir+"/log/"+name), 0o755))
	return Must(os.OpenFile(b.Dir+"/log/"+name+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644))
}

func (b *Bed) daemon(name string, command ...string) {
	program, output := exec.Command(command[0], command[1:]...), b.openLog(name)
	program.Dir, program.Stdout, program.Stderr = b.Dir, output, output
	go func() { log.Fatalf("%s has ended (%v): see %s", name, program.Run(), output.Name()) }()
}

// Issuer is the name under which the API server signs the tokens of service accounts.
const Issuer = "https://kubernetes"

// Start returns when the cluster works. With guestDir, its hosts are virtual machines from make-guest.
func Start(dir, guestDir string, isIPv6 bool, images map[string]string) *Bed {
	if os.Getpid() != 1 || len(Must(net.InterfaceAddrs())) > 0 {
		log.Fatal("these tests need namespaces of their own: run scripts/test-kubernetes")
	}
	b := &Bed{Dir: dir, Images: images, network: networks[isIPv6], hasGuests: guestDir != ""}
	Gateway = b.gateway
	ctrl.SetLogger(logr.FromSlogHandler(slog.NewTextHandler(b.openLog("bed"), nil)))
	ip("link set lo up", "link add name br0 address 02:00:00:00:00:01 type bridge", "address add "+Gateway+b.podBits+" dev br0"+b.addressFlags, "link set br0 up",
		"route add local "+b.services+" dev lo src "+Gateway)
	b.startControlPlane()
	go b.serveServices()
	go b.serveLagging()
	go b.provision()
	if b.hasGuests {
		b.startGuests(guestDir)
	} else {
		go b.runPods()
		b.AddHosts("default")
	}
	return b
}

func (b *Bed) startControlPlane() {
	b.ca = Must(pki.NewCA("bed", time.Now()))
	addresses := []net.IP{net.ParseIP(Gateway), net.ParseIP(b.apiService)}
	b.serving = Must(b.ca.Issue(pki.Subject{DNSNames: []string{"kubernetes", "kubernetes.default.svc"}, IPAddresses: addresses}, time.Now()))
	b.write("ca.crt", string(b.ca.Cert))
	b.write("api.crt", string(b.serving.Cert))
	b.write("api.key", string(b.serving.Key))
	b.write("tokens", adminToken+",admin,admin,system:masters")
	check(os.Setenv("KUBECONFIG", b.write("kubeconfig", `
current-context: bed
contexts: [{name: bed, context: {cluster: bed, user: admin}}]
clusters: [{name: bed, cluster: {server: "https://`+net.JoinHostPort(Gateway, "443")+`", certificate-authority: ca.crt}}]
users: [{name: admin, user: {token: `+adminToken+`}}]`)))
	start := func(line string) { b.daemon(strings.Fields(line)[0], strings.Fields(line)...) }
	start("kvstore-server --node-id=store --bootstrap --compatibility=etcd --data-dir=store --http-port=18081")
	start(`kube-apiserver --etcd-servers=http://127.0.0.1:2379 --secure-port=443 --advertise-address=` + Gateway + `
		--tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens --authorization-mode=RBAC
		--service-account-key-file=api.crt --service-account-signing-key-file=api.key --service-account-issuer=` + Issuer + `
		--service-cluster-ip-range=` + b.services + ` --kubelet-preferred-address-types=InternalIP
		--enable-admission-plugins=PodNodeSelector,OwnerReferencesPermissionEnforcement --disable-admission-plugins=TaintNodesByCondition`)
	await("the API server", func() error {
		_, err := Run("", "kubectl", "get", "--raw=/readyz")
		return err
	})
	const common = " --kubeconfig=kubeconfig --leader-elect=false --secure-port=0 --kube-api-qps=200"
	start(`kube-controller-manager --root-ca-file=ca.crt --flex-volume-plugin-dir=flex --pvclaimbinder-sync-period=2s
		--controllers=*,-node-lifecycle-controller` + common)
	start("kube-scheduler" + common)
	b.write("Corefile", ".:53 {\n bind "+Gateway+"\n kubernetes cluster.local {\n  kubeconfig kubeconfig bed\n }\n}\n")
	start("coredns -conf Corefile")

	api.AddToScheme(scheme.Scheme)
	config := Must(ctrl.GetConfig())
	b.Client, b.Cache = Must(client.New(config, client.Options{})), Must(cache.New(config, cache.Options{DefaultTransform: cache.TransformStripManagedFields()}))
	go func() { check(b.Cache.Start(ctx)) }()
	b.Cache.WaitForCacheSync(ctx)
	await("the controllers", func() error {
		return b.Get(ctx, client.ObjectKey{Namespace: "default", Name: "default"}, &corev1.ServiceAccount{})
	})
}

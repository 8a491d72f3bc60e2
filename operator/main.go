// The program kvstore-operator runs kvstore clusters on Kubernetes.
package main

import (
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/controller"
	"kvstore/operator/internal/objects"
)

func main() {
	namespace := flag.String("namespace", "", "Manage only these namespaces, separated by commas (default: all)")
	domain := flag.String("cluster-domain", "cluster.local", "The DNS domain of the Kubernetes cluster")
	elects := flag.Bool("leader-election", true, "Wait until no other instance is active")
	metrics := flag.String("metrics-address", ":8080", "Serve /metrics here; 0 turns it off")
	probes := flag.String("probe-address", ":8081", "Serve /healthz here; 0 turns it off")
	flag.Parse()
	logger := logr.FromSlogHandler(slog.NewTextHandler(os.Stderr, nil))
	ctrl.SetLogger(logger)
	klog.SetLogger(logger)

	options := ctrl.Options{
		Scheme: scheme.Scheme, Cache: cacheOptions(*namespace),
		Metrics: metricsserver.Options{BindAddress: *metrics}, HealthProbeBindAddress: *probes,
		LeaderElection: *elects, LeaderElectionID: objects.Manager, LeaderElectionReleaseOnCancel: true,
	}
	if err := run(options, *domain); err != nil {
		fmt.Fprintln(os.Stderr, "kvstore-operator:", err)
		os.Exit(1)
	}
}

func cacheOptions(namespace string) cache.Options {
	options := cache.Options{DefaultTransform: cache.TransformStripManagedFields(), ByObject: map[client.Object]cache.ByObject{}}
	for _, kind := range controller.Parts() {
		options.ByObject[kind] = cache.ByObject{Label: labels.Set{objects.NameLabel: "kvstore"}.AsSelector()}
	}
	if namespace != "" {
		options.DefaultNamespaces = map[string]cache.Config{}
		for name := range strings.SplitSeq(namespace, ",") {
			options.DefaultNamespaces[strings.TrimSpace(name)] = cache.Config{}
		}
	}
	return options
}

func run(options ctrl.Options, domain string) error {
	api.AddToScheme(options.Scheme)
	config, err := ctrl.GetConfig()
	if err != nil {
		return err
	}
	manager, err := ctrl.NewManager(config, options)
	if err != nil {
		return err
	}
	if err := errors.Join(manager.AddHealthzCheck("ping", healthz.Ping), controller.Register(manager, domain)); err != nil {
		return err
	}
	return manager.Start(ctrl.SetupSignalHandler())
}

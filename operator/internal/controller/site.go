package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/plan"
	"kvstore/operator/internal/quota"
)

// site is what the operator's own pod knows about the Kubernetes cluster.
type site struct {
	domain, searchedDomain string // of the flag, and of the kubelet
	namespace              string
	isIPv6                 bool
}

// newSite leaves empty what it cannot tell outside of a pod.
func newSite(domain string) site {
	namespace, _ := os.ReadFile("/var/run/secrets/kubernetes.io/serviceaccount/namespace")
	s := site{domain: domain, namespace: string(namespace), isIPv6: strings.Contains(os.Getenv("KUBERNETES_SERVICE_HOST"), ":")}
	resolver, _ := os.ReadFile("/etc/resolv.conf")
	for word := range strings.FieldsSeq(string(resolver)) {
		if searched, found := strings.CutPrefix(word, s.namespace+".svc."); found {
			s.searchedDomain = strings.TrimSuffix(searched, ".")
			break
		}
	}
	return s
}

// serves asks DNS about any other domain than the kubelet's.
func (s site) serves(ctx context.Context, domain string) bool {
	if domain == s.searchedDomain {
		return true
	}
	limited, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	_, err := net.DefaultResolver.LookupHost(limited, "kubernetes.default.svc."+domain+".")
	return err == nil
}

// chooseDomain keeps a cluster's names unless only the configured ones resolve. Members cannot change theirs one at a time.
func (s site) chooseDomain(ctx context.Context, current string, status api.ClusterStatus) (domain, problem string) {
	// A failed lookup must not rename members that reach each other.
	isProven := status.ClusterID != "" && len(status.Members) > 1 && status.Get(api.Available).Reason != plan.QuorumLost
	worksNow := current != "" && current != s.domain && (isProven || s.serves(ctx, current))
	switch {
	case s.searchedDomain != "" && !s.serves(ctx, s.domain):
		return cmp.Or(current, s.searchedDomain), fmt.Sprintf("DNS does not serve the domain %s: set the operator's clusterDomain to %s", s.domain, s.searchedDomain)
	case worksNow:
		return current, ""
	default:
		return s.domain, ""
	}
}

// builder adds to a resource what its objects depend on.
func (o *operator) builder(ctx context.Context, reader client.Reader, cluster *api.KvstoreCluster) (objects.Cluster, error) {
	var quotas corev1.ResourceQuotaList
	var ranges corev1.LimitRangeList
	var claims corev1.PersistentVolumeClaimList
	here := client.InNamespace(cluster.Namespace)
	err := errors.Join(reader.List(ctx, &quotas, here), reader.List(ctx, &ranges, here), o.List(ctx, &claims, here, client.UnsafeDisableDeepCopy))
	slices.SortFunc(quotas.Items, func(a, b corev1.ResourceQuota) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(ranges.Items, func(a, b corev1.LimitRange) int { return strings.Compare(a.Name, b.Name) })
	c := objects.Cluster{
		KvstoreCluster: cluster, IPv6: o.isIPv6, OperatorNamespace: o.namespace,
		Limits: quota.Limits{Quotas: quotas.Items, Ranges: ranges.Items},
	}
	for _, claim := range claims.Items {
		if slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteMany) {
			c.SharedClaims = append(c.SharedClaims, claim.Name)
		}
	}
	members := &corev1.Secret{}
	err = errors.Join(err, client.IgnoreNotFound(reader.Get(ctx, client.ObjectKey{Namespace: c.Namespace, Name: c.SecretName(objects.Members)}, members)))
	c.Domain, c.DomainProblem = o.chooseDomain(ctx, c.DomainOfCertificate(members), cluster.Status)
	return c, err
}

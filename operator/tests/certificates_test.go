package tests

import (
	"encoding/json"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/pki"
	"kvstore/operator/tests/bed"
)

// imitateCertManager fills the Secret of each Certificate. Each name of an issuer has its own CA.
func (s site) imitateCertManager() {
	cas, done := map[string]pki.Pair{}, map[types.UID]int64{}
	issue := func(certificate unstructured.Unstructured) error {
		var spec struct {
			SecretName     string
			DNSNames, URIs []string
			IssuerRef      struct{ Name string }
			SecretTemplate struct{ Labels map[string]string }
		}
		err := json.Unmarshal([]byte(objects.JSON(certificate.Object["spec"])), &spec)
		if cas[spec.IssuerRef.Name].Cert == nil {
			cas[spec.IssuerRef.Name] = bed.Must(pki.NewCA(spec.IssuerRef.Name, time.Now()))
		}
		ca, subject := cas[spec.IssuerRef.Name], pki.Subject{DNSNames: spec.DNSNames}
		for _, uri := range spec.URIs {
			subject.URIs = append(subject.URIs, bed.Must(url.Parse(uri)))
		}
		secret := s.builder().Secret("", bed.Must(ca.Issue(subject, time.Now())), ca.Cert)
		secret.Name, secret.Labels = spec.SecretName, spec.SecretTemplate.Labels
		return errors.Join(err, client.IgnoreAlreadyExists(kube.Create(ctx, secret)), kube.Update(ctx, secret))
	}
	go func() {
		for ; s.Context().Err() == nil; time.Sleep(time.Second) {
			list := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "cert-manager.io/v1", "kind": "CertificateList"}}
			_ = kube.List(ctx, list, client.InNamespace(s.namespace))
			for _, certificate := range list.Items {
				if done[certificate.GetUID()] != certificate.GetGeneration() && issue(certificate) == nil {
					done[certificate.GetUID()] = certificate.GetGeneration()
				}
			}
		}
	}()
}

func (s site) builder() objects.Cluster {
	return objects.Cluster{KvstoreCluster: &api.KvstoreCluster{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: s.name}}, Domain: "cluster.local"}
}

// backdate replaces all certificates with ones of this age.
func (s site) backdate(age time.Duration) {
	issuer := get[corev1.Secret](s, "kv-issuer")
	ca := pki.Pair{Cert: issuer.Data["ca.crt"], Key: issuer.Data["ca.key"]}
	for _, holder := range objects.Holders {
		pair := bed.Must(ca.Issue(s.builder().Subject(holder), time.Now().Add(-age)))
		issuer.Data[string(holder)+".crt"], issuer.Data[string(holder)+".key"] = pair.Cert, pair.Key
		s.check(kube.Update(ctx, s.builder().Secret(holder, pair, ca.Cert)))
	}
	s.check(kube.Update(ctx, issuer))
}

func (s site) replaceCA(spec string) {
	s.Helper()
	bundle := func() string { return get[corev1.ConfigMap](s, "kv-ca").Data["ca.crt"] }
	old := bundle()
	s.patch(spec)
	s.until("only the new CA is trusted", func() bool { now := bundle(); return now != old && strings.Count(now, "BEGIN") == 1 })
	s.healthy()
}

func TestCertificates(t *testing.T) {
	s := newSite(t)
	s.imitateCertManager()
	s.create("tls: {caOverlap: 1s}")
	load, before, term := s.startLoad(), s.incarnations(), s.term()
	s.withoutOperator(func() { s.backdate(pki.RenewAfter) })
	s.until("the certificate is renewed", func() bool {
		pair, _ := objects.Credentials(get[corev1.Secret](s, "kv-members"))
		return time.Since(pair.Leaf().NotBefore) < 2*time.Hour
	})
	s.replaceCA("tls: {caGeneration: 1}")
	s.replaceCA("tls: {issuerRef: {name: first}}")
	s.replaceCA("tls: {issuerRef: {name: second}}")
	s.equal(s.incarnations(), before)
	t.Log("changes of the leader:", s.term()-term)
	load.verify()
}

func TestExpiredCertificates(t *testing.T) {
	s := newSite(t)
	s.create("")
	load := s.startLoad()
	s.withoutOperator(func() {
		s.backdate(pki.Year - 30*time.Second)
		s.until("the cluster has failed", func() bool { return s.readyPods() == 0 })
		s.kubectl("delete", "pod", "kv-0")
	})
	s.healthy()
	load.verify()
}

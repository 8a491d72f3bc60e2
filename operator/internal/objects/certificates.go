package objects

import (
	"net"
	"net/url"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"kvstore/operator/internal/pki"
)

// Holder is whom a certificate identifies.
type Holder string

// All members share one certificate. The other holders are users.
const (
	Members Holder = "members"
	Root    Holder = "root"
	Backup  Holder = "backup-agent"
)

// Holders lists them all.
var Holders = []Holder{Members, Root, Backup}

// CAKey is the entry with the trusted CAs.
const CAKey = "ca.crt"

const userPath = "/kvstore/user/"

// SecretName is the Secret that pods mount.
func (c Cluster) SecretName(holder Holder) string { return c.Name + "-" + string(holder) }

// IssuedName is the Secret that cert-manager writes.
func (c Cluster) IssuedName(holder Holder) string { return c.Name + "-issued-" + string(holder) }

// IssuerName is the Secret with the cluster's own CA, and the certificates that it has issued.
func (c Cluster) IssuerName() string { return c.Name + "-issuer" }

// BundleName is the ConfigMap with the CAs that clients must trust.
func (c Cluster) BundleName() string { return c.Name + "-ca" }

// Subject returns the names of a holder.
func (c Cluster) Subject(holder Holder) pki.Subject {
	if holder != Members {
		return pki.Subject{URIs: []*url.URL{{Scheme: "spiffe", Host: c.Name, Path: userPath + string(holder)}}}
	}
	service := c.Name + "." + c.Namespace
	subject := pki.Subject{DNSNames: []string{c.Host("*"), c.Name, service, service + ".svc", service + ".svc." + c.Domain, "localhost"}}
	for _, name := range c.Spec.TLS.ExtraNames {
		if address := net.ParseIP(name); address != nil {
			subject.IPAddresses = append(subject.IPAddresses, address)
		} else {
			subject.DNSNames = append(subject.DNSNames, name)
		}
	}
	return subject
}

// Credentials returns the content of a TLS Secret, which may be nil.
func Credentials(secret *corev1.Secret) (pair pki.Pair, cas []byte) {
	if secret == nil {
		return pki.Pair{}, nil
	}
	return pki.Pair{Cert: secret.Data[corev1.TLSCertKey], Key: secret.Data[corev1.TLSPrivateKeyKey]}, pki.Bundle(secret.Data[CAKey])
}

// Secret reverses Credentials.
func (c Cluster) Secret(holder Holder, pair pki.Pair, cas []byte) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: c.Kept(c.SecretName(holder)), Type: corev1.SecretTypeTLS,
		Data: map[string][]byte{CAKey: cas, corev1.TLSCertKey: pair.Cert, corev1.TLSPrivateKeyKey: pair.Key},
	}
}

// CertificateKind is that of cert-manager.
var CertificateKind = schema.GroupVersionKind{Group: "cert-manager.io", Version: "v1", Kind: "Certificate"}

// Certificate asks cert-manager for a certificate.
func (c Cluster) Certificate(holder Holder) *unstructured.Unstructured {
	spec := map[string]any{
		"secretName": c.IssuedName(holder), "secretTemplate": map[string]any{"labels": c.Selector("")}, "issuerRef": c.Spec.TLS.IssuerRef,
		"duration": pki.Year.String(), "privateKey": map[string]any{"algorithm": "ECDSA", "rotationPolicy": "Always"},
		"subject": map[string]any{"organizations": []string{"kvstore"}},
	}
	usages := []string{"digital signature", "client auth"}
	if subject := c.Subject(holder); holder == Members {
		spec["dnsNames"], spec["ipAddresses"], spec["usages"] = subject.DNSNames, subject.IPAddresses, append(usages, "server auth")
	} else {
		spec["uris"], spec["usages"] = []string{subject.URIs[0].String()}, usages
	}
	return untyped(CertificateKind, c.Owned(c.KvstoreCluster, c.IssuedName(holder)), spec)
}

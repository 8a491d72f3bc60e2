// Package pki creates and checks certificates.
package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Year is the lifetime of a certificate. A CA lasts ten.
const Year = 365 * 24 * time.Hour

// RenewAfter is so early that a stopped operator does no harm for eight months.
const RenewAfter = Year / 3

// Pair is a certificate with its intermediate CAs, and its key, in PEM.
type Pair struct{ Cert, Key []byte }

// Subject has the names in a certificate.
type Subject struct {
	DNSNames    []string
	IPAddresses []net.IP
	URIs        []*url.URL
}

// Matches reports whether the certificate has exactly these names.
func (s Subject) Matches(cert *x509.Certificate) bool {
	return fmt.Sprint(s) == fmt.Sprint(Subject{cert.DNSNames, cert.IPAddresses, cert.URIs})
}

// Leaf returns the certificate, or nil if the pair is missing or damaged.
func (p Pair) Leaf() *x509.Certificate {
	parsed, _ := tls.X509KeyPair(p.Cert, p.Key)
	return parsed.Leaf
}

// IsValid reports whether one of the CAs vouches for the pair at this time.
func (p Pair) IsValid(cas []byte, at time.Time) bool { return !p.Expiry(cas, at).IsZero() }

// Expiry returns when the pair or its CA expires, or zero if it is not valid at this time.
func (p Pair) Expiry(cas []byte, at time.Time) (expiry time.Time) {
	leaf := p.Leaf()
	if leaf == nil {
		return expiry
	}
	chains, _ := leaf.Verify(x509.VerifyOptions{
		Roots: pool(cas), Intermediates: pool(p.Cert), CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	for _, chain := range chains {
		if first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }); first.NotAfter.After(expiry) {
			expiry = first.NotAfter
		}
	}
	return expiry
}

// ClientConfig presents the pair to a server with this name.
func (p Pair) ClientConfig(cas []byte, serverName string) *tls.Config {
	return &tls.Config{
		RootCAs: pool(cas), ServerName: serverName,
		// The field Certificates would send nothing to a server that does not list the issuer.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			parsed, err := tls.X509KeyPair(p.Cert, p.Key)
			return &parsed, err
		},
	}
}

// NewCA creates a CA with a unique name.
func NewCA(name string, now time.Time) (Pair, error) {
	return sign(&x509.Certificate{
		Subject:  pkix.Name{CommonName: "kvstore " + name, SerialNumber: rand.Text()},
		NotAfter: now.Add(10 * Year), KeyUsage: x509.KeyUsageCertSign, IsCA: true, MaxPathLenZero: true,
	}, nil, now)
}

// Issue creates a certificate with the CA p. It is also for servers if it has DNS names.
func (p Pair) Issue(subject Subject, now time.Time) (Pair, error) {
	ca, err := tls.X509KeyPair(p.Cert, p.Key)
	if err != nil {
		return Pair{}, err
	}
	usages := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if len(subject.DNSNames) > 0 {
		usages = append(usages, x509.ExtKeyUsageServerAuth)
	}
	return sign(&x509.Certificate{
		Subject:  pkix.Name{Organization: []string{"kvstore"}},
		DNSNames: subject.DNSNames, IPAddresses: subject.IPAddresses, URIs: subject.URIs,
		NotAfter: now.Add(Year), KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usages,
	}, &ca, now)
}

func sign(template *x509.Certificate, ca *tls.Certificate, now time.Time) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	if ca == nil {
		ca = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore = now.Add(-time.Hour) // clocks differ
	template.BasicConstraintsValid = true
	cert, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		return Pair{}, err
	}
	keyBytes, err := x509.MarshalPKCS8PrivateKey(key)
	return Pair{
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyBytes}),
	}, err
}

// Bundle joins lists of CAs, with each CA once and in a fixed order.
func Bundle(lists ...[]byte) []byte {
	var cas []string
	for _, list := range lists {
		for block, rest := pem.Decode(list); block != nil; block, rest = pem.Decode(rest) {
			if block.Type == "CERTIFICATE" {
				cas = append(cas, string(pem.EncodeToMemory(block)))
			}
		}
	}
	slices.Sort(cas)
	return []byte(strings.Join(slices.Compact(cas), ""))
}

func pool(certs []byte) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(certs)
	return pool
}

package plan

import (
	"fmt"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/pki"
)

// Before the issuer's CA expires, the operator asks for new certificates each day, and later warns.
const (
	day       = 24 * time.Hour
	caRenewal = 25 * day
	caWarning = 14 * day
)

// Issued has the newest certificates of the issuer that the spec names. Pods get them only when that is safe.
type Issued struct {
	CA    []byte
	Pairs map[objects.Holder]pki.Pair
}

func pairIn(data map[string][]byte, name objects.Holder) pki.Pair {
	return pki.Pair{Cert: data[string(name)+".crt"], Key: data[string(name)+".key"]}
}

// Issued returns nil unless all certificates are valid under one CA.
func (s *State) Issued() *Issued {
	own := ptr.Deref(s.Secrets[s.IssuerName()], corev1.Secret{}).Data
	issued := &Issued{pki.Bundle(own[objects.CAKey]), map[objects.Holder]pki.Pair{}}
	if s.Spec.TLS.IssuerRef != nil {
		_, issued.CA = objects.Credentials(s.Secrets[s.IssuedName(objects.Members)])
	}
	for _, holder := range objects.Holders {
		issued.Pairs[holder] = pairIn(own, holder)
		if s.Spec.TLS.IssuerRef != nil {
			issued.Pairs[holder], _ = objects.Credentials(s.Secrets[s.IssuedName(holder)])
		}
		if !issued.Pairs[holder].IsValid(issued.CA, s.Now) {
			return nil
		}
	}
	return issued
}

func (p *planner) askCertManager() {
	for _, holder := range objects.Holders {
		p.ensure(p.Certificates[p.IssuedName(holder)], p.Certificate(holder))
		// cert-manager does not reissue certificates when it renews their CA, but it does when their Secret is gone.
		secret := p.Secrets[p.IssuedName(holder)]
		if pair, ca := objects.Credentials(secret); pair.Leaf() != nil && p.Now.Sub(secret.CreationTimestamp.Time) > day {
			if expiry := pair.Expiry(ca, p.Now); expiry.Before(pair.Leaf().NotAfter) && expiry.Sub(p.Now) < caRenewal {
				p.do(Delete, secret, "IssuingCertificates", "having cert-manager fill the Secret %s again, because its CA expires", secret.Name)
			}
		}
	}
	if p.Issued() == nil {
		p.wait("IssuingCertificates", "waiting for cert-manager to fill the Secrets %s, with ca.crt; see their Certificates", p.IssuedName("*"))
	}
}

func (p *planner) runOwnCA() error {
	stored := p.Secrets[p.IssuerName()]
	old := ptr.Deref(stored, corev1.Secret{}).Data
	generation, _ := strconv.Atoi(string(old["generation"]))
	ca, members := pairIn(old, "ca"), pairIn(old, objects.Members).Leaf()
	var why string
	var err error
	switch {
	case ca.Leaf() == nil || ca.Leaf().NotAfter.Sub(p.Now) < 2*pki.Year || generation < int(p.Spec.TLS.CAGeneration):
		why, generation = "the cluster needs a new CA", max(generation, int(p.Spec.TLS.CAGeneration))
		if ca, err = pki.NewCA(p.Name, p.Now); err != nil {
			return err
		}
	case p.Issued() == nil || p.Now.Sub(members.NotBefore) > pki.RenewAfter:
		why = "their renewal is due"
	case !p.Subject(objects.Members).Matches(members):
		why = "their names have changed"
	default:
		return nil
	}
	data := map[string][]byte{"generation": fmt.Append(nil, generation), "ca.crt": ca.Cert, "ca.key": ca.Key}
	for _, holder := range objects.Holders {
		pair, err := ca.Issue(p.Subject(holder), p.Now)
		if err != nil {
			return err
		}
		data[string(holder)+".crt"], data[string(holder)+".key"] = pair.Cert, pair.Key
	}
	p.overwrite(stored, &corev1.Secret{ObjectMeta: p.Kept(p.IssuerName()), Data: data}, "IssuingCertificates", "issuing certificates, because %s", why)
	return nil
}

package plan

import (
	"bytes"
	"reflect"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
	"kvstore/operator/internal/pki"
)

// On the members' Secret: the time of the last step in the replacement of a CA.
const caStepAnnotation = api.Group + "/ca-step-at"

func (p *planner) credentials(holder objects.Holder) (pki.Pair, []byte) {
	return objects.Credentials(p.Secrets[p.SecretName(holder)])
}

// ensureCertificates returns true once the Secrets exist that members mount.
func (p *planner) ensureCertificates() bool {
	if p.Spec.TLS.IssuerRef != nil {
		p.askCertManager()
	} else if err := p.runOwnCA(); err != nil {
		p.need("CertificatesInvalid", "the Secret %s cannot issue certificates: %v", p.IssuerName(), err)
	}
	if issued := p.Issued(); issued != nil && p.publishToClients(issued) {
		p.publishToMembers(issued)
	}
	return p.Secrets[p.SecretName(objects.Members)] != nil && p.Secrets[p.SecretName(objects.Root)] != nil
}

// publishToMembers replaces a CA in three steps: trust both, use the new one, drop the old one.
func (p *planner) publishToMembers(issued *Issued) {
	const reason = "ReplacingCA"
	stored := p.Secrets[p.SecretName(objects.Members)]
	pair, cas := p.credentials(objects.Members)
	next := issued.Pairs[objects.Members]
	stepAt, _ := time.Parse(time.RFC3339, ptr.Deref(stored, corev1.Secret{}).Annotations[caStepAnnotation])
	save := func(pair pki.Pair, cas []byte, stepAt time.Time, reason, message string) {
		secret := p.Secret(objects.Members, pair, cas)
		secret.Annotations[caStepAnnotation] = stepAt.UTC().Format(time.RFC3339)
		p.overwrite(stored, secret, reason, "%s", message)
	}
	_, clientsCAs := p.credentials(objects.Root)
	due := stepAt.Add(p.Spec.TLS.CAOverlap.Value())
	usesNext := pair.IsValid(issued.CA, p.Now)
	late := p.first(func(m *member) bool {
		return m.expected && (!usesNext && !p.TrustNextCA[m.name] || usesNext && !pair.Leaf().Equal(m.node.Certificate))
	})
	switch {
	case !pair.IsValid(cas, p.Now):
		save(next, pki.Bundle(cas, clientsCAs, issued.CA), p.Now, "IssuingCertificates", "giving the members a certificate, because they have no valid one")
	case !bytes.Equal(pki.Bundle(cas, issued.CA), cas):
		save(pair, pki.Bundle(cas, issued.CA), p.Now, reason, "trusting the new CA in addition to the old one")
	case usesNext && !bytes.Equal(pair.Cert, next.Cert):
		save(next, cas, stepAt, "IssuingCertificates", "giving the members their renewed certificate")
	case bytes.Equal(cas, issued.CA):
	case !usesNext && !pair.IsValid(cas, p.Now.Add(time.Hour)):
		save(next, cas, p.Now, reason, "using the new CA early, because the old certificate is about to expire")
	case p.Now.Before(due):
		p.plan.Status.Set(api.CertificatesValid, true, reason, "clients must trust both CAs of the ConfigMap "+p.Name+
			"-ca; the next step of the replacement is at "+due.Format(time.RFC3339))
	case late != nil:
		p.wait(reason, "waiting for %s to load its new TLS files", late.name)
	case !usesNext:
		save(next, cas, p.Now, reason, "using the new CA, because all members trust it")
	default:
		save(pair, issued.CA, p.Now, reason, "dropping the old CA, because no member uses it")
	}
}

// publishToClients returns true once the clients have followed the members' last step.
func (p *planner) publishToClients(issued *Issued) bool {
	members, cas := p.credentials(objects.Members)
	if !members.IsValid(cas, p.Now) {
		return true
	}
	for _, holder := range []objects.Holder{objects.Root, objects.Backup} {
		old, oldCAs := p.credentials(holder)
		pair := old
		if members.IsValid(issued.CA, p.Now) || !old.IsValid(cas, p.Now) {
			pair = issued.Pairs[holder]
		}
		if !reflect.DeepEqual(pair, old) || !bytes.Equal(cas, oldCAs) {
			return p.overwrite(p.Secrets[p.SecretName(holder)], p.Secret(holder, pair, cas),
				"IssuingCertificates", "giving the user %s the current certificates", holder)
		}
	}
	bundle := &corev1.ConfigMap{ObjectMeta: p.Owned(p.KvstoreCluster, p.BundleName()), Data: map[string]string{objects.CAKey: string(cas)}}
	p.ensure(p.ConfigMaps[bundle.Name], bundle)
	return true
}

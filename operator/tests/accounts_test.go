package tests

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kvstore/operator/tests/bed"
)

// withToken presents a bearer token instead of root's certificate.
type withToken struct {
	*http.Transport
	token string
}

func (w withToken) RoundTrip(request *http.Request) (*http.Response, error) {
	request.Header.Set("Authorization", "Bearer "+w.token)
	return w.Transport.RoundTrip(request)
}

func (s site) checkServiceAccounts() {
	s.Helper()
	s.kubectl("create", "serviceaccount", "api")
	s.call("POST", "/keyspaces", `{"name": "shop"}`, nil)
	s.call("PUT", "/auth/users/api", fmt.Sprintf(`{"issuer": %q, "claims": {"sub": "system:serviceaccount:%s:api"}}`, bed.Issuer, s.namespace), nil)
	s.call("PUT", "/keyspaces/shop/auth/users/api/roles/root", "", nil)
	put := func(account, audience string) error {
		pod := s.newUser()
		if err := pod.connect(); err != nil {
			return err
		}
		transport := pod.http.Transport.(*http.Transport)
		transport.TLSClientConfig = &tls.Config{RootCAs: transport.TLSClientConfig.RootCAs, ServerName: transport.TLSClientConfig.ServerName}
		pod.http.Transport = withToken{transport, strings.TrimSpace(s.kubectl("create", "token", account, "--audience="+audience))}
		return pod.call("PUT", "/keyspaces/shop/kv/k", `{"text": "v"}`, nil)
	}
	audience := s.name + "." + s.namespace
	s.eventually(func() error { return put("api", audience) })
	for cause, caller := range map[string][2]string{"audience": {"api", "other"}, "no user has its claims": {"default", audience}} {
		s.eventually(func() error {
			if err := put(caller[0], caller[1]); err == nil || !strings.Contains(err.Error(), cause) {
				return fmt.Errorf("the token of %s is not refused for %q: %w", caller, cause, err)
			}
			return nil
		})
	}
}

func TestServiceAccountsWithOperator(t *testing.T) {
	s := newSite(t)
	s.declare("members: 1, serviceAccounts: {issuer: '" + bed.Issuer + "'}")
	s.checkServiceAccounts()
}

func TestServiceAccountsWithChart(t *testing.T) {
	t.Parallel()
	s := newNamespace(t)
	s.imitateCertManager()
	s.helm("install", "kv", plainChart, "--set=tls.issuerRef.name=ca,serviceAccounts.enabled=true,serviceAccounts.issuer="+bed.Issuer)
	s.checkServiceAccounts()
}

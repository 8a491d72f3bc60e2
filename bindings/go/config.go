package kvstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

// Consistency says how recent the result of a read must be.
type Consistency string

// The consistencies of reads.
const (
	Linearizable Consistency = "linearizable" // sees every write that was acknowledged before
	LeaderLease  Consistency = "lease"        // the same if clock drift is bounded
	Stale        Consistency = "stale"        // the state of one node; works without a leader
)

// Config has the options of a client. The variables KVSTORE_* supply those that are not set.
type Config struct {
	// Servers are URLs. The default is http://127.0.0.1:8081.
	Servers []string
	// Timeout limits a request with all its retries. The default is 15 s.
	Timeout time.Duration
	// TLSDir is a folder with ca.crt, and optionally client.crt, client.key and crl.pem.
	TLSDir string
	// Token is a service key or a session token.
	Token string
	// User and Password are for a login, which the client renews.
	User, Password string
	// Keyspace is that of all calls.
	Keyspace string
	// Cluster is the cluster's id. The default is that of the first response.
	Cluster string
	// Consistency is that of reads. The default is the server's, usually linearizable.
	Consistency Consistency
	// MaxStaleness is how far a stale read may lag.
	MaxStaleness time.Duration
	// ReadNearest sends reads and watches to the nearest server.
	ReadNearest bool
	// Zone has the servers that ReadNearest prefers.
	Zone string
	// Logger gets outages and recoveries. Without it, [slog.Default] gets only the warnings.
	Logger *slog.Logger
	// IgnoreEnvironment turns the variables off.
	IgnoreEnvironment bool
	// TokenFile has the token. The client follows its changes.
	TokenFile string
	// TLS replaces TLSDir.
	TLS *tls.Config
	// Concurrency limits the calls in progress; further ones wait. Watches and leases do not count.
	// The default is 64.
	Concurrency int
	// Dial opens the connections, for example through a tunnel.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// WrapTransport sees each request, for example to trace it. It must not repeat one.
	WrapTransport func(http.RoundTripper) http.RoundTripper
}

func (c *Config) complete(credential *secret) (err error) {
	if len(c.Servers) == 0 {
		c.Servers = strings.Split(cmp.Or(c.variable("SERVER"), "127.0.0.1:8081"), ",")
	}
	c.Timeout = cmp.Or(c.Timeout, 15*time.Second)
	c.Concurrency = cmp.Or(c.Concurrency, 64)
	if c.TLS == nil {
		c.TLSDir = cmp.Or(c.TLSDir, c.variable("TLS"))
	}
	c.Keyspace = cmp.Or(c.Keyspace, c.variable("KEYSPACE"))
	c.Cluster = strings.ToLower(cmp.Or(c.Cluster, c.variable("CLUSTER")))
	c.Zone = cmp.Or(c.Zone, c.variable("ZONE"))
	if c.Token != "" && c.TokenFile != "" {
		return invalid("give a token or a token file, not both")
	}
	if c.User == "" {
		if c.Token, err = c.secret(credential, "TOKEN", c.Token, c.TokenFile); c.Token == "" && err == nil {
			c.User = c.variable("USER")
		}
	}
	if c.User != "" {
		c.Password, err = c.secret(credential, "PASSWORD", c.Password, "")
	}
	switch {
	case err != nil:
		return err
	case c.TLS != nil && c.TLSDir != "":
		return invalid("give TLS or TLSDir, not both")
	case c.Concurrency < 0:
		return invalid("the concurrency is %d, but must be at least 1", c.Concurrency)
	case strings.TrimSpace(c.Token)+c.TokenFile != "" && c.User != "":
		return invalid("give a token or a user, not both")
	case (c.User == "") != (c.Password == ""):
		return invalid("a login needs both a user and a password")
	case !isVisible(c.Cluster):
		return invalid("the cluster's id must consist of visible ASCII characters")
	case c.MaxStaleness != 0 && c.Consistency != Stale:
		return invalid("MaxStaleness needs the Consistency Stale")
	case c.Timeout < time.Millisecond || c.Timeout > 24*time.Hour:
		return invalid("the timeout is %v, but must be from 1ms to 24h", c.Timeout)
	}
	return nil
}

func (c *Config) variable(name string) string {
	if c.IgnoreEnvironment {
		return ""
	}
	return os.Getenv("KVSTORE_" + name)
}

// secret sets s from an option, the variable NAME_FILE or the variable NAME, and returns its text.
func (c *Config) secret(s *secret, name, text, path string) (_ string, err error) {
	s.isToken = name == "TOKEN"
	if path = cmp.Or(path, c.variable(name+"_FILE")); text == "" && path != "" {
		err = s.open(pathOf(path))
	} else {
		err = s.set(cmp.Or(text, c.variable(name)))
	}
	return s.value, err
}

func (c *Config) serverURL(address string) (string, error) {
	if address = strings.TrimSpace(address); strings.Contains(address, "@") {
		return "", invalid("a server's URL must not contain a user or a password")
	}
	if !strings.Contains(address, "://") {
		scheme := "http://"
		if c.TLSDir != "" || c.TLS != nil {
			scheme = "https://"
		}
		address = scheme + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || strings.ContainsAny(address, "?#,") {
		return "", invalid("invalid server %q: use a URL such as http://127.0.0.1:8081", address)
	}
	isLoopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	if c.Token+c.User != "" && u.Scheme == "http" && !isLoopback {
		return "", invalid("refusing to send a credential to %s in clear text: use TLS", address)
	}
	return strings.TrimSuffix(strings.TrimRight(u.String(), "/"), "/api/v1"), nil
}

func invalid(format string, args ...any) error { return errorf("invalid_argument", format, args...) }

func isVisible(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < '!' || r > '~' })
}

package kvstore

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strings"
	"time"
	"unicode/utf8"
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
	// Logger gets warnings about outages. The default is [slog.Default].
	Logger *slog.Logger
	// IgnoreEnvironment turns the variables off.
	IgnoreEnvironment bool
}

func (c *Config) complete() (err error) {
	if len(c.Servers) == 0 {
		c.Servers = strings.Split(cmp.Or(c.variable("SERVER"), "127.0.0.1:8081"), ",")
	}
	c.Timeout = cmp.Or(c.Timeout, 15*time.Second)
	c.TLSDir = cmp.Or(c.TLSDir, c.variable("TLS"))
	c.Keyspace = cmp.Or(c.Keyspace, c.variable("KEYSPACE"))
	c.Cluster = strings.ToLower(cmp.Or(c.Cluster, c.variable("CLUSTER")))
	c.Zone = cmp.Or(c.Zone, c.variable("ZONE"))
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Token == "" && c.User == "" {
		if c.Token, err = c.secret("TOKEN"); c.Token == "" && err == nil {
			c.User = c.variable("USER")
		}
	}
	if c.User != "" && c.Password == "" {
		c.Password, err = c.secret("PASSWORD")
	}
	c.Token = strings.TrimSpace(c.Token)
	switch {
	case err != nil:
		return err
	case c.Token != "" && c.User != "":
		return invalid("give a token or a user, not both")
	case (c.User == "") != (c.Password == ""):
		return invalid("a login needs both a user and a password")
	case !isVisible(c.Token + c.Cluster):
		return invalid("the token and the cluster's id must consist of visible ASCII characters")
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

// secret returns the first line of the file in NAME_FILE that is not blank, or the variable NAME.
func (c *Config) secret(name string) (string, error) {
	path := c.variable(name + "_FILE")
	if path == "" {
		return c.variable(name), nil
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("kvstore: KVSTORE_%s_FILE: %w", name, err)
	}
	isLineEnd := func(r rune) bool { return r == '\r' || r == '\n' }
	for _, line := range strings.FieldsFunc(strings.TrimPrefix(string(data), "\ufeff"), isLineEnd) {
		if strings.TrimSpace(line) != "" && utf8.Valid(data) {
			return line, nil
		}
	}
	return "", invalid("KVSTORE_%s_FILE: %s is empty or not UTF-8", name, path)
}

func (c *Config) serverURL(address string) (string, error) {
	if address = strings.TrimSpace(address); strings.Contains(address, "@") {
		return "", invalid("a server's URL must not contain a user or a password")
	}
	if !strings.Contains(address, "://") {
		scheme := "http://"
		if c.TLSDir != "" {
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

package kvstore

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// tlsSource returns a function that configures one connection.
func tlsSource(config Config) (func() (*tls.Config, error), error) {
	if config.TLSDir == "" {
		return func() (*tls.Config, error) { return cmp.Or(config.TLS.Clone(), &tls.Config{}), nil }, nil
	}
	folder, err := filepath.Abs(pathOf(config.TLSDir))
	if err == nil {
		_, err = loadTLS(folder)
	}
	// Each connection reads the files again, so that the client follows their renewals.
	return func() (*tls.Config, error) { return loadTLS(folder) }, err
}

func loadTLS(folder string) (*tls.Config, error) {
	path := func(name string) string { return filepath.Join(folder, name) }
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	authorities, err := os.ReadFile(path("ca.crt"))
	if err != nil {
		return nil, err
	}
	if !config.RootCAs.AppendCertsFromPEM(authorities) {
		return nil, fmt.Errorf("%s has no certificate in PEM format", path("ca.crt"))
	}
	if _, err := os.Stat(path("client.crt")); err == nil {
		pair, err := tls.LoadX509KeyPair(path("client.crt"), path("client.key"))
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{pair}
	}
	revocations, err := os.ReadFile(path("crl.pem"))
	if errors.Is(err, fs.ErrNotExist) {
		return config, nil
	}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		chain := state.VerifiedChains[0]
		return checkRevocation(chain[0], chain[min(1, len(chain)-1)], revocations)
	}
	return config, err
}

func checkRevocation(server, issuer *x509.Certificate, lists []byte) error {
	result := errors.New("crl.pem has no current list from the server's CA")
	for block, rest := pem.Decode(lists); block != nil; block, rest = pem.Decode(rest) {
		list, err := x509.ParseRevocationList(block.Bytes)
		if err != nil || list.CheckSignatureFrom(issuer) != nil {
			continue
		}
		for _, entry := range list.RevokedCertificateEntries {
			if entry.SerialNumber.Cmp(server.SerialNumber) == 0 {
				return errors.New("the server's certificate is revoked")
			}
		}
		if list.NextUpdate.IsZero() || time.Now().Before(list.NextUpdate) {
			result = nil
		}
	}
	return result
}

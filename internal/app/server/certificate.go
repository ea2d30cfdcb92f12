package server

import (
	"crypto/tls"
	"fmt"
	"slices"
	"sync"
	"time"
)

const reloadInterval = 10 * time.Second

// certificate is a key pair that follows its files.
type certificate struct {
	certFile, keyFile string
	warn              func(string)

	mu      sync.Mutex
	pair    *tls.Certificate
	checked time.Time
	problem string // the last one reported
}

func loadCertificate(certFile, keyFile string, warn func(string)) (*certificate, error) {
	pair, err := readKeyPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	return &certificate{certFile: certFile, keyFile: keyFile, warn: warn, pair: pair, checked: time.Now()}, nil
}

// current keeps the old pair while the files are unusable, as they are in the middle of a renewal.
func (c *certificate) current() *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.checked) < reloadInterval {
		return c.pair
	}
	c.checked = time.Now()
	if pair, err := readKeyPair(c.certFile, c.keyFile); err == nil {
		c.pair, c.problem = pair, ""
	} else if err.Error() != c.problem {
		c.problem = err.Error()
		c.warn(c.problem + "; the previous certificate stays in use")
	}
	return c.pair
}

func (c *certificate) names() []string {
	leaf := c.current().Leaf
	names := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

func (c *certificate) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.current(), nil },
	}
}

func readKeyPair(certFile, keyFile string) (*tls.Certificate, error) {
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("certificate %s: %w", certFile, err)
	}
	if end := pair.Leaf.NotAfter; time.Now().After(end) {
		return nil, fmt.Errorf("certificate %s expired on %s", certFile, end.Format(time.DateOnly))
	}
	if len(pair.Leaf.DNSNames)+len(pair.Leaf.IPAddresses) == 0 {
		return nil, fmt.Errorf("certificate %s contains no host name: it needs a subjectAltName", certFile)
	}
	return &pair, nil
}

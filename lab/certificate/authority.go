package certificate

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// authority is the CA behind an ACME directory. Every HTTPS directory answers, except under the domain .invalid. Those
// of some public CAs behave as these do; any other is a private CA without terms.
type authority struct {
	organization, terms string
	needsBinding        bool
	dropsContact        bool
}

func authorityAt(directory string) (authority, error) {
	u, err := url.Parse(directory)
	if err != nil || u.Scheme != "https" || strings.HasSuffix(u.Hostname(), ".invalid") {
		return authority{}, fmt.Errorf("Error: GET to %s\nCan't connect (Name or service not known)", directory) // Proxmox's words
	}
	switch host, terms := u.Hostname(), "https://"+u.Host+"/terms"; {
	case strings.HasSuffix(host, ".letsencrypt.org"):
		return authority{organization: "Let's Encrypt", terms: terms, dropsContact: true}, nil
	case strings.HasSuffix(host, ".zerossl.com"):
		return authority{organization: "ZeroSSL", terms: terms, needsBinding: true}, nil
	default:
		return authority{organization: host}, nil
	}
}

// issue makes a chain for 90 days, and its key.
func (a authority) issue(names []string, now time.Time) (chain, key []byte, err error) {
	caKey, caErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	leafKey, leafErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(caErr, leafErr); err != nil {
		return nil, nil, err
	}
	ca := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{a.organization}, CommonName: "Simulated CA"},
		NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(3, 0, 0), IsCA: true, BasicConstraintsValid: true,
	}
	leaf := &x509.Certificate{
		Subject: pkix.Name{CommonName: names[0]}, DNSNames: names, NotBefore: ca.NotBefore, NotAfter: now.AddDate(0, 0, 90),
	}
	leafDER, leafErr := x509.CreateCertificate(rand.Reader, leaf, ca, leafKey.Public(), caKey)
	caDER, caErr := x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(leafKey)
	chain = append(encode("CERTIFICATE", leafDER), encode("CERTIFICATE", caDER)...)
	return chain, encode("PRIVATE KEY", keyDER), errors.Join(leafErr, caErr, keyErr)
}

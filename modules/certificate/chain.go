package certificate

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// chain is a server's certificate, followed by its issuers.
type chain []*x509.Certificate

// blocks returns the PEM blocks of a text, also if it is indented or comes from Windows.
func blocks(text string) (all []*pem.Block) {
	var plain bytes.Buffer
	for line := range strings.Lines(text) {
		line = input.Unmarked(strings.TrimSpace(line)) // Joined files each have a byte order mark.
		plain.WriteString(strings.TrimSpace(line) + "\n")
	}
	for block, rest := pem.Decode(plain.Bytes()); block != nil; block, rest = pem.Decode(rest) {
		all = append(all, block)
	}
	return all
}

// parseChain reads the certificates of a text. It ignores what stands between them.
func parseChain(text string) (c chain, err error) {
	for _, block := range blocks(text) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificate %d cannot be read: %w", len(c)+1, err)
		}
		c = append(c, cert)
	}
	switch begun := strings.Count(text, "-----BEGIN CERTIFICATE-----"); {
	case begun == 0:
		return nil, errors.New("no certificate in PEM format was found")
	case begun != len(c):
		return nil, fmt.Errorf("only %d of its %d certificates are complete PEM blocks", len(c), begun)
	}
	return c, nil
}

func (c chain) pem() string {
	var text []byte
	for _, cert := range c {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
	}
	return string(text)
}

func (c chain) equal(other chain) bool { return slices.EqualFunc(c, other, (*x509.Certificate).Equal) }

// servedAs reports whether a handshake has shown the chain. OpenSSL may add issuers to a single certificate.
func (c chain) servedAs(shown chain) bool {
	if len(c) == 1 && len(shown) > 1 {
		shown = shown[:1]
	}
	return len(c) > 0 && c.equal(shown)
}

// fingerprint is written as Proxmox VE writes it.
func (c chain) fingerprint() string {
	if len(c) == 0 {
		return ""
	}
	return strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(c[0].Raw)), " ", ":")
}

// names are the subject alternative names, sorted and in lower case.
func (c chain) names() (names []string) {
	if len(c) == 0 {
		return nil
	}
	names = lists.Map(c[0].DNSNames, strings.ToLower)
	for _, ip := range c[0].IPAddresses {
		names = append(names, ip.String())
	}
	return lists.SortedSet(names)
}

func (c chain) String() string {
	if len(c) == 0 {
		return "no certificate"
	}
	if names := c.names(); len(names) > 0 {
		return "the certificate for " + strings.Join(names, ", ")
	}
	return fmt.Sprintf("the certificate %q", c[0].Subject)
}

// shown is the chain in a plan.
func (c chain) shown() map[string]any {
	if len(c) == 0 {
		return nil
	}
	return map[string]any{
		"names": strings.Join(c.names(), ", "), "issuer": c[0].Issuer.String(), "expires": day(c[0].NotAfter),
		"fingerprint": c.fingerprint(), "chain_sha256": fmt.Sprintf("%x", sha256.Sum256([]byte(c.pem()))),
	}
}

func day(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// hasKey reports whether the first certificate belongs to a public key.
func (c chain) hasKey(public crypto.PublicKey) bool {
	key, ok := public.(interface{ Equal(x crypto.PublicKey) bool })
	return ok && len(c) > 0 && key.Equal(c[0].PublicKey)
}

// minRSABits is the least that Debian's OpenSSL loads.
const minRSABits = 2048

// keyOf returns the private key of the chain as the single block that Proxmox VE takes. No error quotes the key.
func (c chain) keyOf(text secret.String) (secret.String, error) {
	all := blocks(text.Reveal())
	block, found := lists.Find(all, func(b *pem.Block) bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") })
	switch {
	case !found:
		return secret.String{}, errors.New("the argument \"key\" has no private key in PEM format")
	case block.Type == "ENCRYPTED PRIVATE KEY" || block.Headers["DEK-Info"] != "":
		return secret.String{}, errors.New("key has a passphrase")
	}
	key := pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})
	for n := range c {
		_, err := tls.X509KeyPair([]byte(c[n:n+1].pem()), key)
		switch public, isRSA := c[n].PublicKey.(*rsa.PublicKey); {
		case err != nil && strings.Contains(err.Error(), "parse private key"):
			return secret.String{}, errors.New("the key is not an RSA, ECDSA or Ed25519 key in PKCS #1, PKCS #8 or SEC 1 format")
		case err != nil:
		case n > 0:
			return secret.String{}, fmt.Errorf("the chain is in the wrong order: the key belongs to certificate %d of the chain", n+1)
		case isRSA && public.N.BitLen() < minRSABits:
			return secret.String{}, fmt.Errorf("the key has %d bits, and pveproxy needs %d", public.N.BitLen(), minRSABits)
		default:
			return secret.New(string(key)), nil
		}
	}
	return secret.String{}, fmt.Errorf("the key does not match %s", c)
}

// flaws judges a chain for a node that has the given names.
func (c chain) flaws(now time.Time, names []string) (flaws []module.Diagnosis) {
	for i, cert := range c {
		which := fmt.Sprintf("certificate %d of the chain (%q)", i+1, cert.Subject)
		if now.After(cert.NotAfter) {
			flaws = append(flaws, module.Diagnosis{Allow: "expired", Saw: which + " expired on " + day(cert.NotAfter),
				Want: "a valid certificate", Fix: "renew the certificate"})
		}
		if now.Before(cert.NotBefore) {
			flaws = append(flaws, module.Diagnosis{Allow: "not_yet_valid", Saw: which + " is not valid before " + day(cert.NotBefore),
				Want: "a valid certificate", Fix: "wait, or correct the clock of this machine"})
		}
		if i > 0 && !issued(cert, c[i-1]) {
			flaws = append(flaws, module.Diagnosis{Allow: "chain_order", Saw: which + " is not the issuer of the previous certificate",
				Want: "the node's certificate first, then each issuer in turn", Fix: "reorder the chain, and remove unrelated certificates"})
		}
	}
	if !slices.ContainsFunc(names, func(name string) bool { return c[0].VerifyHostname(name) == nil }) {
		flaws = append(flaws, module.Diagnosis{Allow: "other_name", Saw: c.String() + " has no subject alternative name that matches the node",
			Want: "one of " + strings.Join(names, ", "), Fix: "use this node's certificate"})
	}
	return flaws
}

// issued reports whether one certificate has signed another. If Go does not verify the algorithm, the names decide.
func issued(issuer, cert *x509.Certificate) bool {
	err := issuer.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature)
	if _, old := errors.AsType[x509.InsecureAlgorithmError](err); old || errors.Is(err, x509.ErrUnsupportedAlgorithm) {
		return bytes.Equal(issuer.RawSubject, cert.RawIssuer)
	}
	return err == nil
}

package certificate

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestModules(t *testing.T) { testkit.CheckModules(t, All()) }

var today = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)

type pair struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// issue makes a certificate that is valid for a day around today. Without an issuer it signs itself.
func issue(t *testing.T, issuer *pair, subject string, names ...string) *pair {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	p := &pair{key: key, cert: &x509.Certificate{
		Subject: pkix.Name{CommonName: subject}, DNSNames: names,
		NotBefore: today.AddDate(0, 0, -1), NotAfter: today.AddDate(0, 0, 1),
	}}
	if issuer == nil {
		issuer = p
	}
	der, err := x509.CreateCertificate(rand.Reader, p.cert, issuer.cert, key.Public(), issuer.key)
	require.NoError(t, err)
	p.cert, err = x509.ParseCertificate(der)
	require.NoError(t, err)
	return p
}

func block(label string, der []byte, headers map[string]string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der, Headers: headers}))
}

func TestFlaws(t *testing.T) {
	root := issue(t, nil, "root")
	middle := issue(t, root, "middle")
	leaf := issue(t, middle, "leaf", "PVE1.example.com").cert
	for name, c := range map[string]struct {
		chain chain
		days  int
		want  []string
	}{
		"whole":            {chain: chain{leaf, middle.cert, root.cert}},
		"wildcard":         {chain: chain{issue(t, nil, "w", "*.example.com").cert}},
		"expired":          {chain{leaf}, 2, []string{"expired"}},
		"early":            {chain{leaf}, -2, []string{"not_yet_valid"}},
		"gap":              {chain{leaf, root.cert}, 0, []string{"chain_order"}},
		"reversed":         {chain{middle.cert, leaf}, 0, []string{"chain_order", "other_name"}},
		"issuer's twin":    {chain{leaf, issue(t, root, "middle").cert}, 0, []string{"chain_order"}},
		"only common name": {chain{issue(t, nil, "pve1.example.com").cert}, 0, []string{"other_name"}},
		"wildcard above":   {chain{issue(t, nil, "w", "*.com").cert}, 0, []string{"other_name"}},
	} {
		var got []string
		for _, f := range c.chain.flaws(today.AddDate(0, 0, c.days), []string{"pve1", "pve1.example.com"}) {
			got = append(got, f.Allow)
		}
		require.Equal(t, c.want, got, name)
	}
}

func TestKeyOf(t *testing.T) {
	ca := issue(t, nil, "ca")
	leaf := issue(t, ca, "leaf")
	der, err := x509.MarshalECPrivateKey(leaf.key)
	require.NoError(t, err)
	key, whole := block("EC PRIVATE KEY", der, nil), chain{leaf.cert, ca.cert}
	for _, text := range []string{
		key, block("EC PARAMETERS", []byte{1}, nil) + key, whole.pem() + key, "\ufeff" + strings.ReplaceAll(key, "\n", "\r\n  "),
	} {
		got, err := whole.keyOf(secret.New(text))
		require.NoError(t, err)
		require.Equal(t, key, got.Reveal())
	}
	for _, c := range []struct {
		chain      chain
		text, want string
	}{
		{whole, "/root/key.pem", "no private key"},
		{whole, block("ENCRYPTED PRIVATE KEY", der, nil), "passphrase"},
		{whole, block("EC PRIVATE KEY", der, map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES"}), "passphrase"},
		{whole, block("OPENSSH PRIVATE KEY", []byte("x"), nil), "is not an RSA"},
		{chain{ca.cert}, key, "does not match"},
		{chain{ca.cert, leaf.cert}, key, "wrong order"},
	} {
		_, err := c.chain.keyOf(secret.New(c.text))
		require.ErrorContains(t, err, c.want)
	}
}

func TestParseChainRefusesDamage(t *testing.T) {
	good := chain{issue(t, nil, "a").cert}.pem()
	for text, want := range map[string]string{
		"pve1.pem":        "no certificate",
		good + good[:100]: "only 1 of its 2",
		good + block("CERTIFICATE", []byte{1}, nil): "certificate 2 cannot be read",
	} {
		_, err := parseChain(text)
		require.ErrorContains(t, err, want)
	}
}

func TestProxySettings(t *testing.T) {
	for text, want := range map[string][2]string{
		"#LISTEN_IP=192.0.2.1": {"127.0.0.1:8006", customKey},
		`LISTEN_IP="::"`:       {"127.0.0.1:8006", customKey},
		"LISTEN_IP='fe80::1%vmbr0'\nTLS_KEY_FILE=/k.pem": {"[fe80::1%vmbr0]:8006", "/k.pem"},
	} {
		address, keyFile := proxySettings(text)
		require.Equal(t, want, [2]string{address, keyFile})
	}
}

func TestDomainsAreReadBackAsWritten(t *testing.T) {
	var texts []string
	for i := range 9 {
		texts = append(texts, fmt.Sprintf("N%d.example.com%s", i, []string{"", ",plugin=standalone", ",alias=a.example.net"}[i%3]))
		require.NoError(t, checkDomains(texts, "dns"))
		want, file := newACME("mine", texts, "dns"), "#acme: a comment\n"
		for key, value := range want.params() {
			require.NotEqual(t, "acmedomain6", key)
			file += key + ": " + value[0] + "\n"
		}
		require.Equal(t, want, parseACME(file))
	}
	require.ErrorContains(t, checkDomains(append(texts, "more.example.com"), "dns"), "not 7")
	require.Equal(t, newACME("default", []string{"a.example.com"}, standalone), parseACME("acmedomain3: domain=A.example.com"))
}

func TestCheckDomains(t *testing.T) {
	for text, want := range map[string]string{
		"pve1": "not a full domain name", "*.example.com": "not a full domain name", "192.0.2.1": "not a full domain name",
		"a.example.com,b.example.com": "not of the form", "a.example.com,plug=x": "not of the form",
		"a.example.com,alias=b.example.com": "needs a DNS plugin", "a.example.com A.example.com": "twice",
	} {
		require.ErrorContains(t, checkDomains(strings.Fields(text), standalone), want, text)
	}
}

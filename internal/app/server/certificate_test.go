package server

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/stretchr/testify/require"
)

// writeCertificate writes a new certificate with its key, and returns the settings of a client that trusts only it.
func writeCertificate(t *testing.T, file string) *tls.Config {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	template := &x509.Certificate{DNSNames: []string{"pxrun.test", "localhost"}, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	require.NoError(t, os.WriteFile(file, text, 0o600))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	return &tls.Config{RootCAs: roots}
}

func TestARenewedCertificateIsUsedWithoutARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "pair.pem")
		first := writeCertificate(t, file)
		h := newHarness(t, Config{CertFile: file, KeyFile: file})
		h.base = "https://pxrun.test"
		token, _ := h.token("ada", access.Look, 5*time.Minute)
		network, _ := h.serve()
		require.Contains(t, <-h.links, "https://localhost:8460/signin?token=")
		later := func(trust *tls.Config) *http.Transport {
			<-time.After(reloadInterval)
			return &http.Transport{DialContext: network.DialContext, TLSClientConfig: trust, ForceAttemptHTTP2: true}
		}
		require.NoError(t, os.Truncate(file, 100))
		stream := h.open(later(first), 200, "GET /events", bearer(token))
		require.Contains(t, <-h.warnings, "stays in use")
		h.open(later(writeCertificate(t, file)), 200, "GET /", bearer(token))
		require.InDelta(t, 280, secondsUntilEnd(t, stream), 2, "a quiet HTTP/2 stream lasts as long as its token")

		<-time.After(time.Hour)
		_, err := New(h.config)
		require.ErrorContains(t, err, "expired")
	})
}

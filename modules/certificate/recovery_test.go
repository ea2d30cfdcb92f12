package certificate

import (
	"crypto/rand"
	"crypto/x509"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func TestARecoveryInstallsAnExpiredCertificate(t *testing.T) {
	old := issue(t, nil, "pve1", "pve1")
	old.cert.NotBefore, old.cert.NotAfter = time.Unix(0, 0), time.Unix(1, 0)
	der, err := x509.CreateCertificate(rand.Reader, old.cert, old.cert, old.key.Public(), old.key)
	require.NoError(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(old.key)
	require.NoError(t, err)
	args := certificateArgs{
		Chain: block("CERTIFICATE", der, nil),
		Key:   secret.New(block("PRIVATE KEY", key, nil)),
		Allow: []string{"unverified"},
	}
	blank := canned.Says(`^pve1`, "")

	_, err = planCertificate(t.Context(), canned.New(t, blank).Target, args)
	require.ErrorContains(t, err, "expired")

	changes, err := planCertificate(t.Context(), canned.New(t, blank, canned.InRecovery).Target, args)
	require.NoError(t, err)
	require.Len(t, changes, 1)
}

package sshx

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

func TestAHostCertificateWithoutNames(t *testing.T) {
	if _, err := exec.LookPath("ssh-keygen"); err != nil {
		t.Skip("ssh-keygen is not installed")
	}
	_, authority := newKey(t)
	host, _ := newKey(t)
	file := filepath.Join(t.TempDir(), "host")
	require.NoError(t, os.WriteFile(file+".pub", ssh.MarshalAuthorizedKey(host.PublicKey()), 0o600))
	signed := func(options ...string) *ssh.Certificate {
		out, err := exec.Command("ssh-keygen", append(options, "-s", authority, "-I", "id", "-h", file+".pub")...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		text, err := os.ReadFile(file + "-cert.pub")
		require.NoError(t, err)
		key, _, _, _, err := ssh.ParseAuthorizedKey(text)
		require.NoError(t, err)
		return key.(*ssh.Certificate)
	}
	check := func(cert *ssh.Certificate) error {
		return new(ssh.CertChecker).CheckCert("pve1", namedIfUnnamed(cert, "pve1:22"))
	}
	require.NoError(t, check(signed()))
	require.ErrorContains(t, check(signed("-V", "20200101:20200102")), "expired")
	other := signed("-n", "pve2")
	require.ErrorContains(t, check(other), "principal")
	other.ValidPrincipals = nil
	require.ErrorContains(t, check(other), "signature")
}

package sshx

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh/knownhosts"
)

func TestReplacingAKeyKeepsTheLinesOfOtherHosts(t *testing.T) {
	const key = " ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl\n"
	const kept = "# comment\n192.0.2.120" + key + "192.0.2.*" + key + "@revoked 192.0.2.12" + key
	old := "pve2,192.0.2.12" + key + knownhosts.HashHostname("192.0.2.12") + key
	dir := t.TempDir()
	file, link := filepath.Join(dir, "real"), filepath.Join(dir, "known_hosts")
	require.NoError(t, os.WriteFile(file, []byte(old+kept), 0o600))
	require.NoError(t, os.Symlink(file, link))
	require.NoError(t, replaceKeys(link, []string{"192.0.2.12:22", ""}, "new\n"))
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, kept+"new\n", string(text))
}

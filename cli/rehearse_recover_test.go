package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const lostSite = `
cluster "one" {
  node "pve1" { address = "192.0.2.11" }
}
secret "key" { file = "key.json" }
secret "password" { file = "password" }
runbook "site" {
  cluster = cluster.one
  task "storage" "pbs" {
    type           = "pbs"
    server         = "192.0.2.22"
    datastore      = "store"
    username       = "pve@pbs"
    password       = secret.password
    encryption_key = secret.key
    content        = ["backup"]
  }
  task "vm" "web" {
    id     = 200
    memory = "128M"
    disk "scsi0" {
      storage = "local-lvm"
      size    = "1G"
    }
    nic "net0" { bridge = "vmbr7" }
  }
}
`

// The old cluster has a bridge and a storage that the site does not make, and a guest that it does not declare.
func TestScenarioRehearsalOfARecovery(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	key := func(pair string) string {
		return `{"kdf":null,"data":"bGFi","fingerprint":"` + strings.Repeat(pair+":", 31) + pair + `"}`
	}
	write("site.hcl", lostSite)
	write("password", "S3CRET-password")
	write("key.json", key("aa"))
	s := &site{process: process{t, filepath.Join(t.TempDir(), "state"), swift()}, path: dir}
	t.Cleanup(s.down)
	s.must("lab", "up", dir, "--detach", "-q", "--speed", exampleSpeed)
	s.must("apply", "site", "-i", dir, "--lab", "--auto-approve")
	require.Contains(t, s.ask("pve1", "pvesm add dir byhand --path /srv/byhand --content images && "+
		"qm create 300 --memory 128 --scsi0 byhand:1 --description S3CRET --onboot 1 && vzdump 200 300 --storage pbs"), "successfully")

	with, without := filepath.Join(t.TempDir(), "with.json"), filepath.Join(t.TempDir(), "without.json")
	s.resetWrites()
	s.must("snapshot", "-i", dir, "--lab", "--backups", "-o", with)
	s.must("snapshot", "-i", dir, "--lab", "-o", without)
	require.Empty(t, s.written())
	text, err := os.ReadFile(with)
	require.NoError(t, err)
	require.NotContains(t, string(text), "S3CRET")

	rehearse := func(ok bool, words []string, args ...string) {
		t.Helper()
		out, code := s.run(append([]string{"rehearse", "-i", dir, "--speed", exampleSpeed}, args...)...)
		require.Equal(t, ok, code == 0, out)
		for _, word := range words {
			require.Contains(t, out, word)
		}
	}
	const storages, bridges = `--arg=storages={byhand="local-lvm"}`, `--arg=bridges={vmbr7="vmbr0"}`
	rehearse(false, []string{"pxrun snapshot --backups"}, "recover", "--snapshot", without)
	rehearse(false, []string{"byhand", "vmbr7"}, "recover", "--snapshot", with)
	rehearse(true, []string{"300"}, "recover_drill", "--snapshot", with, "--arg=guests=[300]")
	write("site.hcl", strings.Replace(lostSite, "vmbr7", "vmbr0", 1))
	rehearse(true, []string{"new nodes", "200", "300"}, "recover", "--lab", storages, bridges)
	rehearse(true, []string{"300"}, "recover", "--snapshot", with, storages, "--arg=guests=[300]")
	write("key.json", key("bb"))
	rehearse(false, []string{"encrypted"}, "recover", "--snapshot", with, storages, bridges)
}

package infra

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestTheProbeFindsOSDsOnlyForAnExternalCeph(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"grep": `echo "$SETTING"`,
		"ip":   `[ "$*" != "neigh show" ] || echo '192.0.2.80 dev vmbr0 lladdr bc:24:11:00:00:01 REACHABLE'`,
		"ss":   `printf '0      0      %s\n' '192.0.2.11:33196 192.0.2.80:6800' '[2001:db8::1]:41390     [2001:db8::6]:6802'`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text), 0o755))
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("SSH_CONNECTION", "198.51.100.7 50000 192.0.2.11 22")
	for setting, want := range map[string]Roles{
		"monhost 192.0.2.70": {100: {"storage:pool"}, 101: {"storage:pool"}},
		"server 192.0.2.70":  {},
	} {
		t.Setenv("SETTING", setting)
		out, err := exec.Command("sh", "-c", Probe.Script).Output()
		require.NoError(t, err)
		require.Equal(t, want, found(t, string(out)), setting)
	}
}

func TestTheStoragesOfAGuestWithOSDs(t *testing.T) {
	const cephs = "rbd: own\n\nrbd: a\n\tmonhost m\n\ncephfs: b\n\tmonhost m\n\nrbd: c\n\tmonhost n\n\tnodes pve2\n"
	locations, err := Parse("pve1", transport.Result{Stdout: []byte("osd - 192.0.2.80\n")})
	require.NoError(t, err)
	for settings, want := range map[string]Roles{
		"ipconfig0: ip=192.0.2.80/24\nscsi0: own:disk": {100: {"storage:a", "storage:b"}},
		"ipconfig0: ip=192.0.2.80/24\nscsi0: a:disk":   {},
		"ipconfig0: ip=192.0.2.81/24":                  {},
		"name: osd1":                                   {100: {"storage:own"}},
	} {
		site := siteOf("net0: virtio=BC:24:11:00:00:01,bridge=vmbr0\n" + settings)
		site.Storages = storage.ParseStorages([]byte(cephs))
		all := append(OwnOSDLocations(site, []string{"", "osd1.lan"}), locations...)
		require.Equal(t, want, Find(site, all, false), settings)
		require.Empty(t, FindHosts(site, all))
	}
}

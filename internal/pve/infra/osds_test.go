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

// probeWith runs Probe with one line of storage.cfg, and a script in the place of ss.
func probeWith(t *testing.T, setting, ss string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"grep": `printf '%s\n' 'nameserver 192.0.2.1' '` + setting + `' | /bin/grep "$1" "$2"`,
		"ip":   `[ "$*" != "neigh show" ] || echo '192.0.2.80 dev vmbr0 lladdr bc:24:11:00:00:01 REACHABLE'`,
		"ss":   ss,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text), 0o755))
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("SSH_CONNECTION", "198.51.100.7 50000 192.0.2.11 22")
	out, err := exec.CommandContext(t.Context(), "sh", "-c", Probe.Script).Output()
	return string(out), err
}

func TestTheProbeFindsOSDsAmongTheConnectionsOfCeph(t *testing.T) {
	serves := Roles{100: {"storage:pool"}}
	for peer, want := range map[string]Roles{
		"192.0.2.80:6800 cgroup:/system.slice/ceph-osd@0.service": serves,
		"192.0.2.80:6800 cgroup:/system.slice/mnt-pve-a.mount":    serves,
		"192.0.2.80:6800 cgroup:/qemu.slice/102.scope":            serves,
		"192.0.2.80:6800 cgroup:/":                                serves,
		"192.0.2.80:7000 cgroup:/system.slice/frpc.service":       {},
		"[::ffff:192.0.2.80]:6800":                                serves,
		"[2001:db8::6]:6802":                                      {101: {"storage:pool"}},
	} {
		out, err := probeWith(t, "rbd: pool", "echo Recv-Q; echo '0      0      192.0.2.11:33196 "+peer+" <->'")
		require.NoError(t, err)
		require.Equal(t, want, found(t, out), peer)
	}
}

func TestTheProbeNeedsTheConnectionsOnlyForCeph(t *testing.T) {
	for setting, fails := range map[string]bool{"rbd: a": true, "cephfs: a": true, "nfs: a": false} {
		out, err := probeWith(t, setting, "exit 127")
		require.Equal(t, fails, err != nil, setting)
		require.Contains(t, out, "dns - 192.0.2.1")
	}
}

func TestAGuestWithTheAddressOfANodeHasNoOSDs(t *testing.T) {
	require.NotEmpty(t, found(t, "osd - 192.0.2.53"))
	require.Empty(t, found(t, "osd - 192.0.2.53\nown - 192.0.2.53"))
}

func TestTheStoragesOfAGuestWithOSDs(t *testing.T) {
	const cephs = "rbd: own\n\nrbd: a\n\tmonhost m\n\ncephfs: b\n\tmonhost m\n\nrbd: c\n\tmonhost n\n\tnodes pve2\n"
	locations, err := Parse("pve1", transport.Result{Stdout: []byte("osd - 192.0.2.80\n")})
	require.NoError(t, err)
	for settings, want := range map[string]Roles{
		"ipconfig0: ip=192.0.2.80/24\nscsi0: own:disk": {100: {"storage:a", "storage:b"}},
		"ipconfig0: ip=192.0.2.80/24\nscsi0: a:disk":   {100: {"storage:own"}},
		"ipconfig0: ip=192.0.2.81/24":                  {},
	} {
		site := siteOf("net0: virtio=BC:24:11:00:00:01,bridge=vmbr0\n" + settings)
		site.Storages = storage.ParseStorages([]byte(cephs))
		require.Equal(t, want, Find(site, locations, false), settings)
		require.Empty(t, FindHosts(site, locations))
	}
}

package guest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPendingOptions(t *testing.T) {
	for text, want := range map[string][]string{
		"memory: 512\n":                                      nil,
		"memory: 512\n[old]\nbios: ovmf\n":                   nil,
		"memory: 512\n[PENDING]\nmemory: 1024\nbios: ovmf\n": {"bios", "memory"},
		"cores: 1\n[pve:pending]\ndelete: net0,!cores\n":     {"cores", "net0"},
	} {
		require.Equal(t, want, Parse(VM, 100, "pve1", text).Pending, text)
	}
}

func TestOnlyTheNamesOfHarmlessPendingChangesAreRead(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"qemu-server/100.conf": "bios: seabios\n\n[PENDING]\nbios: ovmf\ndelete: tablet\nmemory: 1024\n\n[old]\nbios: seabios\n",
		"qemu-server/101.conf": "memory: 512\n\n[PENDING]\nbios: ovmf\n",
		"qemu-server/102.conf": "bios: seabios\n",
		"lxc/200.conf":         "memory: 512\n\n[pve:pending]\nnameserver: 192.0.2.1\n",
	} {
		file := filepath.Join(dir, "pve1", name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	}
	script := strings.ReplaceAll(ConfigsCommand(""), "/etc/pve/nodes", dir)
	out, err := exec.CommandContext(t.Context(), "sh", "-c", script).Output()
	require.NoError(t, err)
	require.NotRegexp(t, "seabios|ovmf|192", string(out))
	guests := ParseConfigs([]byte(strings.ReplaceAll(string(out), dir, "/etc/pve/nodes")))
	want := [][]string{{"bios", "memory", "tablet"}, {"bios"}, nil, {"nameserver"}}
	require.Len(t, guests, len(want))
	for i, g := range guests {
		require.Equal(t, want[i], g.Pending, g.ID)
		require.Empty(t, g.Ties, g.ID)
	}
}

package apt

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/stretchr/testify/require"
)

func TestListsAreTrimmedAndRestored(t *testing.T) {
	const (
		needed = "Package: old\nVersion: 1\n\nPackage: old\nVersion: 2\n\nPackage: new\n\nVersion: 1\nPackage: odd\n\n"
		other  = "Package: older\nDepends: old\n\n"
	)
	dir := t.TempDir()
	whole := strings.Repeat(other, 50000) + needed
	require.NoError(t, os.Mkdir(filepath.Join(dir, "lists"), 0o700))
	for name, text := range map[string]string{"status": "Package: old\n", "lists/a_Packages": whole, "lists/b_Packages": other} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	run := func(script string) string {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script+"\n"+reportTrimmed(".")+"cat lists/*", "sh", "new")
		cmd.Dir = dir
		out, err := cmd.Output()
		require.NoError(t, err)
		return string(out)
	}
	require.Equal(t, "trimmed\n"+needed+other, run(trimLists(".", "status")))
	require.Equal(t, whole+other, run(restoreLists(".")))
}

func TestTrimmedListsCountOnlyForTheExpectedUpgrade(t *testing.T) {
	set := []packages.Change{{Name: "a", To: "2"}}
	s := packages.State{Upgrade: packages.Simulation{Installs: set}}
	require.True(t, Downloader{}.confirms(s, s.Upgrade))
	require.False(t, Downloader{Options: []string{"-f"}}.confirms(s, s.Upgrade))
	require.False(t, Downloader{Hold: []string{"b"}}.confirms(s, s.Upgrade))
	for name, sim := range map[string]packages.Simulation{
		"nothing":   {},
		"version":   {Installs: []packages.Change{{Name: "a", To: "3"}}},
		"removal":   {Installs: set, Removes: []packages.Change{{Name: "b"}}},
		"kept back": {Installs: set, KeptBack: []string{"b"}},
	} {
		require.False(t, Downloader{}.confirms(s, sim), name)
	}
}

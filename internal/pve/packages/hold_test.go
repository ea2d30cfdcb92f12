package packages

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestTheNamesOfAHold(t *testing.T) {
	s := State{Versions: map[string]string{
		"proxmox-default-kernel": "2.0.2", "proxmox-kernel-6.17": "6.17.2-1", "proxmox-headers-6.17": "6.17.2-1",
		"proxmox-kernel-6.17.2-1-pve-signed": "6.17.2-1", "proxmox-kernel-helper": "9.0.4", "linux-image-amd64": "6.12.1-1", "rsync": "3",
	}}
	const kernels = "linux-image-amd64 proxmox-default-kernel proxmox-headers-6.17 proxmox-kernel-6.17"
	for word, want := range map[string]string{
		"kernel": kernels, "proxmox-kernel": kernels, "rsync": "rsync", "rsyn": "", "helper": "",
		"6.17.4-1-pve":                       "proxmox-kernel-6.17",
		"proxmox-kernel-6.17.4-1-pve-signed": "proxmox-kernel-6.17",
		"proxmox-kernel-6.17.2-1-pve-signed": "proxmox-kernel-6.17.2-1-pve-signed",
	} {
		require.Equal(t, want, strings.Join(s.HeldBy(word), " "), word)
		require.Equal(t, want == "", slices.Contains(s.UnmatchedHolds([]string{"kernel", word, "rsync"}), word), word)
	}
}

// A node has about 800 packages. The hold names half of them, and thousands that are not installed.
func BenchmarkLongHold(b *testing.B) {
	s := State{Versions: map[string]string{"proxmox-default-kernel": "2.0.2", "proxmox-kernel-6.17": "6.17.2-1"}}
	var words []string
	for i := range 10_000 {
		words = append(words, fmt.Sprint("package-", i))
	}
	for i := range 800 {
		s.Versions[fmt.Sprint("package-", 9600+i)] = "1"
	}
	for b.Loop() {
		require.Len(b, s.Holding(words).NewHolds, 400)
		require.Len(b, s.UnmatchedHolds(words), 9600)
	}
}

func TestRealAptSimulatesNewHolds(t *testing.T) {
	if _, err := exec.LookPath("apt-get"); err != nil {
		t.Skip("apt is not installed")
	}
	dir := t.TempDir()
	var status, index string
	for name, relation := range map[string]string{"held++": "", "free": "", "needs": "Depends: held++ (>= 2)\n", "breaks": "Breaks: held++ (<< 2)\n"} {
		head := "Package: " + name + "\nArchitecture: all\nMaintainer: m\nDescription: d\n"
		status += head + "Status: install ok installed\nVersion: 1\n\n"
		index += head + relation + "Version: 2\nFilename: x.deb\nSize: 1\n\n"
	}
	for name, text := range map[string]string{
		"status": status, "_repo_._Packages": index, "sources.list": "deb [trusted=yes] file:/repo ./\n",
		"conf": strings.ReplaceAll(`Dir::Etc "D"; Dir::State "D"; Dir::State::Lists "D"; Dir::Cache "D";`+"\n", `"D"`, `"`+dir+`"`),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	s := State{NewHolds: []string{"held++", "fre"}}
	cmd := exec.Command("sh", "-c", s.HoldProbe().Script, "sh", s.HoldProbe().Argv[0])
	cmd.Env = append(os.Environ(), "APT_CONFIG="+dir+"/conf", "DPKG_ADMINDIR="+dir)
	out, err := cmd.Output()
	require.NoError(t, err, "%s", out)

	upgrade := s.WithSimulation(transport.Result{Stdout: out}).Upgrade
	require.Equal(t, []string{"breaks", "held++", "needs"}, upgrade.KeptBack, "%s", out)
	require.Len(t, upgrade.Installs, 1)
}

package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/examples"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestInitWritesEveryExampleAsAValidSite(t *testing.T) {
	for _, e := range examples.All() {
		t.Chdir(t.TempDir())
		out := typed(t, "pxrun init --example "+e.Name)
		require.True(t, strings.HasSuffix(out, "  "+e.Commands[len(e.Commands)-1]+"\n"), out)
		require.Contains(t, typed(t, "pxrun validate"), "Valid: ")
	}
}

// The node's files are in a folder here, and its SSH server is the lab's.
func TestInitOnANodeUsesRootsKeyAndTheClustersHostKeys(t *testing.T) {
	made, err := lab.New(lab.Spec{Speed: 60, Hosts: []lab.HostSpec{{Name: "solo", Address: "192.0.2.11", PVE: "9.1.8"}}})
	require.NoError(t, err)
	t.Cleanup(made.Close)
	require.NoError(t, made.Start(t.Context()))
	access, err := made.Access(t.TempDir())
	require.NoError(t, err)
	root := t.TempDir()
	put := func(name, text string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o600))
	}
	run := func(args ...string) (int, string) {
		s, out, _ := quietStreams(t)
		s.Root, s.Dial, s.Err = root, made.Dial, out
		return Main(args, s), out.String()
	}
	expect := func(exit int, text string, args ...string) {
		t.Helper()
		code, out := run(args...)
		require.Equal(t, exit, code, out)
		require.Contains(t, out, text)
	}
	t.Chdir(t.TempDir())

	put("usr/bin/pveversion", "")
	expect(exitInvalid, "systemctl status pve-cluster", "init")

	require.NoError(t, os.MkdirAll(filepath.Join(root, "etc/pve"), 0o700))
	require.NoError(t, os.Symlink("nodes/solo", filepath.Join(root, "etc/pve/local")))
	expect(exitInvalid, "Run pxrun init as root", "init")

	key, err := os.ReadFile(access.IdentityFile)
	require.NoError(t, err)
	put("root/.ssh/id_rsa", string(key))
	expect(exitUnreachable, "the host key is not known", "init")
	require.NoFileExists(t, "site.hcl")

	known, err := os.ReadFile(access.KnownHosts)
	require.NoError(t, err)
	hostKey := bytes.Fields(known)
	put("etc/pve/nodes/solo/ssh_known_hosts", "solo "+string(hostKey[1])+" "+string(hostKey[2]))
	expect(exitOK, "The site has 1 node.", "init")
	expect(exitOK, "solo", "exec", "solo", "--", "hostname")

	// From another machine, a single node keeps the name under which its host key is known.
	t.Chdir(t.TempDir())
	expect(exitOK, "The site has 1 node.", "init", "root@solo", "--identity", access.IdentityFile, "--host-keys", "accept_new")
	site, err := os.ReadFile("site.hcl")
	require.NoError(t, err)
	require.Contains(t, string(site), `address = "solo"`)
}

// interruptAt sends an interrupt when a text is written.
type interruptAt struct {
	text    string
	signals chan<- os.Signal
}

func (w *interruptAt) Write(p []byte) (int, error) {
	if w.signals != nil && strings.Contains(string(p), w.text) {
		w.signals <- os.Interrupt
		w.signals = nil
	}
	return len(p), nil
}

func TestInterruptedDemoLeavesNothing(t *testing.T) {
	for _, text := range []string{"simulated", "(1 of 3)"} {
		s, _, errs := quietStreams(t)
		out, temporary := &interruptAt{text: text}, t.TempDir()
		s.Out, s.Signals = out, func(to chan<- os.Signal) func() { out.signals = to; return func() {} }
		t.Setenv("TMPDIR", temporary)
		require.Equal(t, exitInterrupted, Main([]string{"demo"}, s), "%s", errs)
		requireEmpty(t, temporary, s.Home, s.Env("PXRUN_STATE_DIR"))
	}
}

func requireEmpty(t *testing.T, folders ...string) {
	t.Helper()
	for _, folder := range folders {
		entries, err := os.ReadDir(folder)
		require.NoError(t, err)
		require.Empty(t, entries, folder)
	}
}

func TestInitTellsATerminalWhatItIsWaitingFor(t *testing.T) {
	n := newNewcomer(t)
	for terminal, steps := range map[bool]int{true: 2, false: 0} {
		t.Chdir(t.TempDir())
		s, _, errs := quietStreams(t)
		s.Home, s.Dial, s.ErrTerminal = n.home, n.lab.Dial, terminal
		require.Equal(t, exitOK, Main([]string{"init", "root@192.0.2.11", "--host-keys", "accept_new"}, s), errs.String())
		require.Equal(t, steps, strings.Count(errs.String(), "...\n"), errs.String())
	}
}

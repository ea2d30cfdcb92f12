package doctor

import (
	"crypto/ed25519"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/service"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

func write(t *testing.T, file string, text []byte, mode os.FileMode) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, text, mode))
	require.NoError(t, os.Chmod(file, mode))
}

func says(t *testing.T, found any, want string) {
	t.Helper()
	require.Contains(t, fmt.Sprint(found), want)
}

func TestCopiesInPath(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "new/pxrun", nil, 0o755)
	write(t, "old/pxrun", nil, 0o755)
	require.NoError(t, os.Symlink("new", "link"))
	check := func(path string) []Finding { return Installation{Program: "new/pxrun", Path: path}.checkProgram()[1:] }
	require.Empty(t, check("link:new"))
	says(t, check("old:new"), "old/pxrun hides new/pxrun")
	says(t, check("old"), "another copy, old/pxrun")
	says(t, check(""), "add new to PATH")
}

func TestStateFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "file", nil, 0o700)
	says(t, Installation{StateDir: "file"}.checkState(), "failed state folder cannot write to file: not a directory")
	i := Installation{StateDir: "a/state"}
	says(t, i.checkState(), "the first run creates it")
	require.NoDirExists(t, "a")

	run, err := (&journal.Store{Dir: i.StateDir}).Create(journal.Meta{Version: "1.0.0"})
	require.NoError(t, err)
	says(t, i.checkState(), "running, started by version 1.0.0")
	require.NoError(t, run.Close())
	says(t, i.checkState(), "it was interrupted")
}

func TestKeys(t *testing.T) {
	t.Chdir(t.TempDir())
	i := Installation{Home: "."}
	says(t, i.checkSSH(t.Context()), "no agent, and no key")
	key, err := ssh.MarshalPrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), "")
	require.NoError(t, err)
	write(t, ".ssh/id_good", pem.EncodeToMemory(key), 0o600)
	write(t, ".ssh/id_good.pub", nil, 0o644)
	write(t, ".ssh/id_open", pem.EncodeToMemory(key), 0o644)
	write(t, ".ssh/id_empty", nil, 0o600)
	i.Agent = "gone"
	found := i.checkSSH(t.Context())
	require.Len(t, found, 4)
	for _, want := range []string{"not responding", "ok SSH key .ssh/id_good", "chmod 600 .ssh/id_open", "cannot use .ssh/id_empty"} {
		says(t, found, want)
	}
}

func TestServices(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, file := range []string{"new", "old", "my site"} {
		write(t, file, nil, 0o755)
	}
	i, s := Installation{Program: "new"}, service.Spec{Program: "new", Files: []string{"my site"}}
	says(t, i.checkService(s, true, false), "{ok ")
	says(t, i.checkService(s, false, false), "no schedule runs sudo new schedule install -i 'my site'")
	says(t, i.checkService(s, true, true), "last tick failed")
	s.Program = "old"
	says(t, i.checkService(s, true, false), "another copy of pxrun, old")
	s.Program = "gone"
	says(t, i.checkService(s, true, false), "program gone is missing")
	s.Credentials = map[string]service.Credential{"ssh-key": {File: "key"}}
	says(t, i.checkService(s, true, false), "missing: key")
}

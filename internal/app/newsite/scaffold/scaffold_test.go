package scaffold_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/newsite/scaffold"
	"github.com/stretchr/testify/require"
)

var site = scaffold.Files{"a.lua": "a", "gates/x/b.lua": "b", "site.hcl": "c"}

func listing(t *testing.T) (names []string) {
	t.Helper()
	require.NoError(t, fs.WalkDir(os.DirFS("."), ".", func(name string, _ fs.DirEntry, err error) error {
		names = append(names, name)
		return err
	}))
	return names
}

func TestWriteAddsToOtherFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("gates", 0o700))
	require.NoError(t, os.WriteFile("gates/mine.lua", []byte("mine"), 0o600))
	require.NoError(t, scaffold.Write(".", site))
	got, err := scaffold.Read(os.DirFS("."))
	require.NoError(t, err)
	require.Equal(t, scaffold.Files{"a.lua": "a", "gates/x/b.lua": "b", "site.hcl": "c", "gates/mine.lua": "mine"}, got)
}

func TestWriteChangesNothingWhereSomethingIsInTheWay(t *testing.T) {
	file := func(name string) error { return os.WriteFile(name, nil, 0o600) }
	link := func(to string) func(string) error { return func(name string) error { return os.Symlink(to, name) } }
	for what, c := range map[string]struct {
		name   string
		create func(name string) error
	}{
		"the same site":       {"site.hcl", file},
		"another site":        {"nodes.hcl", file},
		"a script":            {"a.lua", file},
		"a file for a folder": {"gates", file},
		"a folder for a file": {"site.hcl", func(name string) error { return os.Mkdir(name, 0o700) }},
		"a dangling link":     {"a.lua", link("nowhere")},
		"a link to a folder":  {"gates", link(".")},
	} {
		t.Run(what, func(t *testing.T) {
			t.Chdir(t.TempDir())
			require.NoError(t, c.create(c.name))
			require.ErrorContains(t, scaffold.Write(".", site), `"`+c.name+`"`)
			require.Equal(t, []string{".", c.name}, listing(t))
		})
	}
}

func TestFailedWriteRemovesWhatItCreated(t *testing.T) {
	t.Chdir(t.TempDir())
	tooLong := "z/" + strings.Repeat("z", 300)
	require.ErrorContains(t, scaffold.Write(".", scaffold.Files{"gates/x/b.lua": "b", "site.hcl": "c", tooLong: ""}), "open")
	require.Equal(t, []string{"."}, listing(t))
}

func TestOnlyTheOwnerCanReadSecrets(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, scaffold.Write(dir, scaffold.Files{"secrets/pbs": "placeholder"}))
	info, err := os.Stat(filepath.Join(dir, "secrets", "pbs"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
}

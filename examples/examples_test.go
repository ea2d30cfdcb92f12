package examples_test

import (
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/examples"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEveryFolderIsAnExampleThatWorksOutsideTheSource(t *testing.T) {
	sites, err := filepath.Glob("*/site.hcl")
	require.NoError(t, err)
	require.Len(t, examples.All(), len(sites))
	for _, e := range examples.All() {
		assert.NotEmpty(t, e.Summary, e.Name)
		assert.NotEmpty(t, e.Commands, "%s: the comment at the top of site.hcl has no command to try", e.Name)
		require.NoError(t, fs.WalkDir(e.Files, ".", func(name string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			text, err := fs.ReadFile(e.Files, name)
			assert.NotContains(t, string(text), "examples/", "%s/%s", e.Name, name)
			return err
		}))
	}
}

func TestDescriptionComesFromTheFirstComment(t *testing.T) {
	e, ok := examples.Find("web-hosts")
	require.True(t, ok)
	require.Equal(t, "Plain Debian hosts get a configuration file with a secret", e.Summary)
	require.Equal(t, []string{"WEB_TOKEN=example pxrun apply --lab --auto-approve"}, e.Commands)
}

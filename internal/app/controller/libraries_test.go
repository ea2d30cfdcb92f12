package controller

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestALibraryBesideItsSitesIsNotASite(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, fstest.MapFS{
		"north/site.hcl":     {Data: []byte(`library "base" { source = "../shared" }`)},
		"shared/library.hcl": {Data: []byte(`runbook "r" {}`)},
	}))
	sites := FindSites(Request{Files: []string{dir}})
	require.Len(t, sites, 1)
	require.Equal(t, "north", sites[0].Name)
}

package runbooks_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestAFileNamedByAbsoluteAndRelativePathIsReadOnce(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "site.hcl")
	require.NoError(t, os.WriteFile(file, []byte(`host "a" { address = "192.0.2.1" }`), 0o600))

	doc, problems := runbooks.Load(t.Context(), []string{dir, ".", "site.hcl"}, runbooks.Options{BaseDir: dir})
	require.Empty(t, problems)
	require.Equal(t, []string{file}, doc.Names)
}

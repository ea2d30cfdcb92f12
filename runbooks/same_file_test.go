package runbooks

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAFileNamedByAbsoluteAndRelativePathIsReadOnce(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "site.hcl")
	require.NoError(t, os.WriteFile(file, []byte("host \"a\" {}\n"), 0o600))

	require.Equal(t, []string{file}, readSources(t.Context(), []string{dir, ".", "site.hcl"}, dir, nil).order)
}

package cli

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyASmallRegularFileIsReadForAnExcerpt(t *testing.T) {
	dir := t.TempDir()
	small, large, pipe := filepath.Join(dir, "small"), filepath.Join(dir, "large"), filepath.Join(dir, "pipe")
	require.NoError(t, os.WriteFile(small, []byte("a\r\n"), 0o600))
	require.NoError(t, os.WriteFile(large, make([]byte, maxExcerptSource+1), 0o600))
	require.NoError(t, syscall.Mkfifo(pipe, 0o600))

	var a app
	require.Equal(t, "a\n", string(a.source(small)))
	require.Empty(t, a.source(large))
	require.Empty(t, a.source(pipe))
}

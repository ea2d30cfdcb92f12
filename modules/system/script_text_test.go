package system

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/stretchr/testify/require"
)

func TestScriptFromWindowsGetsUnixLineEnds(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tune.sh")
	require.NoError(t, os.WriteFile(file, []byte("\ufeffcd /srv\r\nmkdir tuned\r\n"), 0o600))
	text, err := scriptArgs{Source: schema.Path(file)}.text()
	require.NoError(t, err)
	require.Equal(t, "cd /srv\nmkdir tuned\n", string(text))
}

package safefile

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARecordSurvivesACutWrite(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a record")
	write := func(data, received string) error {
		c := exec.CommandContext(t.Context(), "sh", "-c", WriteRecord([]byte(data)), "sh", file)
		c.Stdin = strings.NewReader(received)
		return c.Run()
	}
	require.NoError(t, write("first", "first"))
	require.Error(t, write("second", "sec"))

	kept, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, "first", string(kept))
	require.NoFileExists(t, file+".new")
}

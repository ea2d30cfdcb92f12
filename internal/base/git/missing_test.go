package git

import (
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAMissingGitNamesItsPackage(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	_, err := Command{Timeout: time.Minute}.Run(t.Context(), "version")
	require.ErrorIs(t, err, exec.ErrNotFound)
	require.ErrorContains(t, err, "apt install git")
}

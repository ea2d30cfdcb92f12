package git

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestACommandThatHangsEndsAtItsDeadline(t *testing.T) {
	command := Command{Dir: t.TempDir(), Environ: Environ(os.Environ()), Timeout: 100 * time.Millisecond}
	_, err := command.Run(t.Context(), "-c", "alias.hang=!sleep 3600", "hang")
	require.ErrorIs(t, err, ErrTimeout)
}

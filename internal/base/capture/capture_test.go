package capture_test

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/capture"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestTheOutputIsWholeAlthoughADaemonHoldsThePipes(t *testing.T) {
	daemonInput, keepsDaemon, err := os.Pipe()
	require.NoError(t, err)
	defer daemonInput.Close()
	defer keepsDaemon.Close()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "cat <&3 & head -c 1000000 /dev/zero; echo problem >&2")
	cmd.ExtraFiles, cmd.WaitDelay = []*os.File{daemonInput}, time.Nanosecond // as if the machine had been busy for all of the delay
	stdout, stderr, err := capture.Run(cmd)
	require.NoError(t, err)
	require.Equal(t, 1_000_000, len(stdout))
	require.Equal(t, "problem\n", string(stderr))
}

func TestAFailureKeepsItsCauseAndItsOutput(t *testing.T) {
	stdout, _, err := capture.Run(exec.CommandContext(t.Context(), "sh", "-c", "echo partial; exit 3"))
	var exit *exec.ExitError
	require.ErrorAs(t, err, &exit)
	require.Equal(t, 3, exit.ExitCode())
	require.Equal(t, "partial\n", string(stdout))

	_, _, err = capture.Run(exec.CommandContext(t.Context(), "no-such-program"))
	require.ErrorIs(t, err, exec.ErrNotFound)
}

package frame_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestAFileThatIsBeingReplacedIsReadAgain(t *testing.T) {
	for _, command := range []string{"cat status", "grep new status", "sh -c 'grep new status'", "sh -c '" + frame.ReadIfPresent + "' sh status"} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "status.tmp.7"), []byte("new\n"), 0o600))
		// The replacement ends during the first pause.
		require.NoError(t, os.WriteFile(filepath.Join(dir, "sleep"), []byte("#!/bin/sh\nmv status.tmp.7 status\n"), 0o700))
		script := frame.Command(0, pmxcfs("absent", "cat absent"), pmxcfs("pending", "cat status.tmp.7"), pmxcfs("status", command)).Script
		shell := exec.CommandContext(t.Context(), "sh", "-c", "PATH=$PWD:$PATH\n"+script)
		shell.Dir = dir
		out, err := shell.Output()
		require.NoError(t, err)
		answers, err := split(out)
		require.NoError(t, err)
		require.Equal(t, 1, answers["absent"].RC)
		require.Zero(t, answers["pending"].RC, "an absent file causes no pause")
		require.Equal(t, "new\n", string(answers["status"].Text), command)
		require.Zero(t, answers["status"].RC)
	}
}

package upgrade

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestOnlyAStoppedGuestIsStarted(t *testing.T) {
	const program = `#!/bin/sh
case $1 in
status) cat "$0.status" ;;
start) echo started; echo "status: running" >"$0.status" ;;
esac
`
	for status, want := range map[string]string{
		"stopped": "started", "prelaunch": "started", "running": "", "paused": "", "io-error": "",
	} {
		qm := filepath.Join(t.TempDir(), "qm")
		require.NoError(t, os.WriteFile(qm, []byte(program), 0o700))
		require.NoError(t, os.WriteFile(qm+".status", []byte("status: "+status+"\n"), 0o600))
		c := transport.Command{Script: startScript, Argv: []string{qm, "100", "vm:100", "", drainrecord.StoredStays, "none"}}
		r, err := testkit.NewLocal(t).Run(t.Context(), c)
		require.NoError(t, err)
		require.Zero(t, r.Exit, status)
		require.Equal(t, want, r.Out(), status)
	}
}

package sshx

import (
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestASurvivorOfAKilledReadCannotPrintIntoTheNextAnswer(t *testing.T) {
	c := connect(t, newServer(t).serve())
	dir := t.TempDir()
	fifos := []string{filepath.Join(dir, "print"), filepath.Join(dir, "printed")}
	results, err := c.Batch(t.Context(), []transport.Command{
		{Argv: fifos, Script: `mkfifo "$@"; trap '' PIPE HUP; (: <"$1"; echo late; : >"$2") & exit 137`},
		{Argv: fifos, Script: `: >"$1"; : <"$2"; echo own`},
	})
	require.NoError(t, err)
	require.Equal(t, transport.ExitKilled, results[0].Exit)
	require.Equal(t, "own", results[1].Out())
}

func TestEachCommandAfterAKilledReadRunsOnce(t *testing.T) {
	for _, next := range []transport.Command{{}, {Mutates: true}} {
		c := connect(t, newServer(t).serve())
		next.Script = `echo ran >>"$1"; cat "$1"`
		next.Argv = []string{filepath.Join(t.TempDir(), "runs")}
		results, err := c.Batch(t.Context(), []transport.Command{{Script: "exit 137"}, next})
		require.NoError(t, err)
		require.Equal(t, "ran", results[1].Out())
	}
}

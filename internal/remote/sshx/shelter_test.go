package sshx

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestRelaysChangeNoResult(t *testing.T) {
	c := connect(t, newServer(t).serve())
	for _, own := range []bool{false, true} {
		command := transport.Command{
			Script: "cat; yes | head -n 1; printf %s \"$A\" >&2; exit 3 # )", Stdin: []byte("it's\n"),
			Env: map[string]string{"A": "a\nb"}, Mutates: true, Sheltered: true, Own: own,
		}
		results, err := c.Batch(t.Context(), []transport.Command{command, {Script: "echo next"}})
		require.NoError(t, err)
		require.Equal(t, "it's\ny\n", string(results[0].Stdout))
		require.Equal(t, "a\nb", string(results[0].Stderr))
		require.Equal(t, 3, results[0].Exit)
		require.Equal(t, "next", results[1].Out())
	}
}

func TestAShelteredCommandDoesNotWaitForItsDaemon(t *testing.T) {
	c := connect(t, newServer(t).serve())
	started, err := c.Run(t.Context(), transport.Command{Script: "sleep 600 & echo $!", Mutates: true, Sheltered: true})
	require.NoError(t, err)
	killed, err := c.Run(t.Context(), transport.Command{Argv: []string{"kill", started.Out()}, Mutates: true})
	require.NoError(t, err)
	require.Zero(t, killed.Exit, "it was still running")
}

func TestAnInstallationIsSparedBeforeItsShellIsKnownToBeReady(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("processes are read from /proc")
	}
	dir := t.TempDir()
	installer, mute := filepath.Join(dir, "xbps-install"), filepath.Join(dir, "mute")
	require.NoError(t, os.WriteFile(installer, []byte("#!/bin/sh\necho $$; sleep 600; :\n"), 0o700))
	s := newServer(t)
	s.login = "! rm " + mute + " 2>/dev/null || exec 2>/dev/null; " // then half of the shell's first word is lost
	l := connect(t, s.serve()).standing()
	_, err := l.runInShell(t.Context(), t.Context(), []transport.Command{{Script: ": >" + mute}})
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	command := transport.Command{Argv: []string{installer}, Mutates: true, Sheltered: true}
	command.Output = func(transport.Stream, string) { cancel() }
	l.settled.Store(true)
	starting := newShell(l)
	defer starting.hangUp()
	_, err = starting.run(ctx, ctx, []transport.Command{command})
	require.ErrorContains(t, err, "the package installation is still in progress (xbps-install")
}

func TestTheCommandsOfAShellShareItsRelays(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("pipes are read from /proc")
	}
	c := connect(t, newServer(t).serve())
	pipe := func(sheltered bool) string {
		r, err := c.Run(t.Context(), transport.Command{Script: "readlink /proc/self/fd/1", Sheltered: sheltered})
		require.NoError(t, err)
		return r.Out()
	}
	direct := pipe(false)
	relayed := pipe(true)
	require.NotEqual(t, direct, relayed)
	require.Equal(t, relayed, pipe(true))
}

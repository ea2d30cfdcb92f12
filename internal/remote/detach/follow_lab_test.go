package detach_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// followUnhurried runs a job on a lab node over SSH, and counts the programs that fetch its output.
func followUnhurried(t *testing.T, c transport.Command) (r transport.Result, fetches int64, err error) {
	t.Helper()
	target := labkit.New(t, 1, nil)
	var started atomic.Int64
	target.Lab.Machine("pve1").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
		if p.Name() == "dd" {
			started.Add(1)
		}
		return 0, false
	})
	conn, err := labkit.SSH(t, target.Lab).Dial(t.Context(), inventory.Host{Name: "pve1", Address: "192.0.2.11"})
	require.NoError(t, err)
	r, err = new(detach.Runner).Run(detach.Unhurried(t.Context()), conn, "pve1", "run", module.Job{Name: "job", Command: c})
	return r, started.Load(), err
}

func TestAnUnhurriedJobShowsItsOutputWithFewFetches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shown := map[string]time.Time{}
		r, fetches, err := followUnhurried(t, transport.Command{
			Script: "echo first; sleep 20; echo last; exit 3",
			Output: func(_ transport.Stream, line string) { shown[line] = time.Now() },
		})
		require.NoError(t, err)
		require.Equal(t, 3, r.Exit)
		require.Equal(t, "first\nlast", r.Out())
		require.WithinDuration(t, shown["first"].Add(20*time.Second), shown["last"], 3*time.Second)
		require.LessOrEqual(t, fetches, int64(11))
	})
}

func TestSkippedPollsDoNotHideTheLossOfASilentJob(t *testing.T) {
	for _, script := range []string{"sleep 5; kill -KILL $(cat /run/pxrun/*/pid)", "sleep 5; rm -r /run/pxrun/*; sleep 9999"} {
		synctest.Test(t, func(t *testing.T) {
			_, _, err := followUnhurried(t, transport.Command{Script: script})
			require.Error(t, err, script)
			require.NotErrorAs(t, err, new(*detach.LeftError), script)
		})
	}
}

package gates_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

func TestAWaitForATaskPollsItsNodeAndEndsWithAllGates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 3, nil)
		tgt.Form()
		require.NoError(t, tgt.Lab.AddGuest(t.Context(), "pve2", labguest.Spec{ID: 101}))
		fault(t, tgt, lab.Fault{Kind: "slow", Value: "3m", Phase: "migrate:locked"})
		tgt.Must("pve2", "(qm migrate 101 pve1 >/dev/null 2>&1 &)")
		becomes(t, tgt, "pve2", gates.Options{}, map[string]string{gates.Tasks: "qmigrate"})

		var polls, fullReadings, lastReading atomic.Int64
		tgt.Lab.Machine("pve2").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
			if p.Name() == "sed" && strings.HasSuffix(strings.Join(p.Argv, " "), " end/q") { // each script of reads has one
				polls.Add(1)
			}
			return 0, false
		})
		tgt.Lab.Machine("pve3").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
			if p.Name() == "corosync-quorumtool" {
				fullReadings.Add(1)
				lastReading.Store(time.Now().UnixNano())
			}
			return 0, false
		})
		refused, waited, err := gates.Check(t.Context(), tgt, "pve2", gates.Options{Settle: 10 * time.Minute})
		require.NoError(t, err)
		require.Empty(t, refused)
		require.True(t, waited)
		require.WithinDuration(t, time.Now(), time.Unix(0, lastReading.Load()), time.Second, "a full reading ends the wait")
		require.Greater(t, fullReadings.Load(), int64(3), "the other gates are also read during the wait")
		require.Less(t, fullReadings.Load(), polls.Load()/10)
		require.Empty(t, saws(t, tgt, "pve2", gates.Options{}))
	})
}

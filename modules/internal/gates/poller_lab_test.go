package gates_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

func TestAPartialReadingSeesEachProblemEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 3, nil)
		tgt.Form()
		judge := func(f gates.Facts) []gates.Verdict {
			all := append(gates.Well(f, gates.WellOptions{MaxOffset: time.Second}), gates.Judge(f, gates.Options{}).Verdicts...)
			return lists.Filter(all, gates.Verdict.Stops)
		}
		unrelatedReads := tgt.CountStarts("pve2", "pvesm")
		poller := gates.NewPoller(tgt, "pve2", gates.ReadOptions{Extra: gates.WellReads()})
		persists := func(awaited ...gates.Verdict) bool {
			facts, read := poller.ReadAwaited(t.Context(), awaited)
			require.True(t, read, awaited)
			_, still := gates.UpdateAwaited(awaited, awaited, judge(facts))
			return still
		}
		checkUntil := func(repair func()) {
			require.NoError(t, tgt.Sleep(t.Context(), 2*time.Minute))
			failing := lists.Filter(judge(poller.ReadAll(t.Context())), func(v gates.Verdict) bool { return !v.Lasting })
			require.NotEmpty(t, failing)
			unrelatedReads.Store(0)
			require.True(t, persists(failing...), failing)
			repair()
			require.NoError(t, tgt.Sleep(t.Context(), 3*time.Minute))
			for _, v := range failing {
				require.False(t, persists(v), v)
			}
			require.Zero(t, unrelatedReads.Load())
		}
		for _, f := range []lab.Fault{
			{Kind: "link-down", Target: "pve1"}, {Kind: "power-off", Target: "pve3"}, {Kind: "skew", Target: "pve2", Value: "20s"},
		} {
			id := fault(t, tgt, f)
			checkUntil(func() { require.NoError(t, tgt.Lab.ClearFault(id)) })
		}
		for _, unit := range []string{"pve-ha-lrm", "chrony", "corosync"} {
			tgt.Must("pve2", "systemctl stop "+unit)
			checkUntil(func() { tgt.Must("pve2", "systemctl start "+unit) })
		}
	})
}

package upgrade

import (
	"context"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

// prefetchedGuests answers the read of the guests from an earlier result, unless a fresh answer is wanted.
type prefetchedGuests struct {
	transport.Conn
	earlier transport.Result
}

func (c prefetchedGuests) Run(ctx context.Context, command transport.Command) (transport.Result, error) {
	if command.Script == guest.Probe().Script && !transport.WantsFresh(ctx) {
		return c.earlier, nil
	}
	return c.Conn.Run(ctx, command)
}

func TestALockIsReadAfreshBeforeItCountsAsStale(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Must("pve2", "qm set 100 --lock backup")
		w, err := look(t.Context(), tgt, "pve2", nil)
		require.NoError(t, err)
		earlier, err := tgt.Conns[w.actor].Run(t.Context(), guest.Probe())
		require.NoError(t, err)
		tgt.Conns[w.actor] = prefetchedGuests{tgt.Conns[w.actor], earlier}
		require.Len(t, w.refuseStaleLocks(t.Context(), tgt, []int{100}), 1)

		tgt.Must("pve2", "qm unlock 100")
		require.Empty(t, w.refuseStaleLocks(t.Context(), tgt, []int{100}))
		g, _ := w.Guest(100)
		require.NoError(t, emptying{w: w, node: "pve2"}.awaitUnlocked(t.Context(), tgt, g))
	})
}

func TestOnlyProblemsFromBeforeTheDrainAreCalledOld(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		tgt.Lab.Machine("pve2").LogResult("early.service", "exit-code")
		addGuest(t, tgt, "pve2", onSAN(100))
		applyDrain(t, tgt, "")
		require.True(t, mayBeDrained(t.Context(), tgt, "pve2"))
		tgt.Lab.Machine("pve2").LogResult("late.service", "exit-code")
		result, err := tgt.Conns["pve2"].Run(t.Context(), transport.Command{Script: frame.Unbuffered(gates.BaselineReads...)})
		require.NoError(t, err)
		found := gates.ParseBaseline(frame.Stored(frame.Answer{Text: result.Stdout}))
		require.Len(t, found.Findings("pve2"), 2)

		before := len(tgt.Warnings())
		tgt.Previews = true
		warnOfOldProblems(t.Context(), tgt, "pve2", found)
		warned := strings.Join(tgt.Warnings()[before:], "\n")
		require.Contains(t, warned, "early.service")
		require.NotContains(t, warned, "late.service")
	})
}

func TestUndosWaitForAFileThatIsBeingReplaced(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addHAGuest(t, tgt, "vm", 100)
		whileReplacing := func(file, script string) string { // the replacement ends during the first pause
			return tgt.Must("pve1", "replaced=/etc/pve/ha/"+file+`
mv $replaced $replaced.tmp.7
sleep() { mv $replaced.tmp.7 $replaced; }
`+script)
		}
		require.Contains(t, whileReplacing("resources.cfg", haStateScript+"ha_state vm:100"), "started")
		whileReplacing("manager_status", "set -- pve2\n"+leaveScript)
	})
}

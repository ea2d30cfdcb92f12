package engine

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

// backupNode has locked container 100 until a given time. A command's only word is the guest that it starts.
type backupNode struct {
	transport.Conn
	until   time.Time
	started []string
}

func (*backupNode) Close() error { return nil }

func (n *backupNode) Run(_ context.Context, c transport.Command) (transport.Result, error) {
	if c.Argv[0] == "ct 100" && time.Now().Before(n.until) {
		c.Output(transport.Stdout, "pxrun-guest: ct:100@ locked")
		return transport.Result{Exit: gueststart.LockedExit}, nil
	}
	n.started = append(n.started, c.Argv[0])
	return transport.Result{}, nil
}

func TestAnUndoWaitsForALockWhileOtherGuestsStart(t *testing.T) {
	start := func(guest string) event.Pending {
		return event.Pending{ID: "a/" + guest, Undo: module.Undo{
			Host: "a", Apart: true, Guest: &module.Moved{Guest: guest, From: "a", To: "a"}, Command: transport.Command{Argv: []string{guest}},
		}}
	}
	for backupTakes, want := range map[time.Duration][]string{9 * time.Hour: {"ct 101", "ct 100"}, 30 * time.Hour: {"ct 101"}} {
		synctest.Test(t, func(t *testing.T) {
			node := &backupNode{until: time.Now().Add(backupTakes)}
			var events eventKinds
			e := New(Config{
				Bus:  event.NewBus(event.BusConfig{Sinks: []event.Sink{&events}}),
				Dial: func(context.Context, inventory.Host) (transport.Conn, error) { return node, nil },
			})
			defer e.Close()
			site := &inventory.Site{Hosts: []inventory.Host{{Name: "a"}}}
			left, err := e.Undo(t.Context(), site, []event.Pending{start("ct 101"), start("ct 100")})
			require.Equal(t, want, node.started)
			require.Len(t, left, 2-len(want))
			require.Equal(t, len(left) > 0, err != nil)
			require.Subset(t, events, []string{"downtime a", "waiting a"})
			require.NotContains(t, events[slices.Index(events, "waiting a"):], "downtime a", "it is reported once, before the wait")
		})
	}
}

func TestOnlyChangesOfAStartsOutcomeAreEvents(t *testing.T) {
	var starts failedStarts
	running, down := gueststart.Report{Guest: "vm 100"}, gueststart.Report{Guest: "vm 100 (web)", Cause: "no memory"}
	var got []bool
	for _, report := range []gueststart.Report{running, down, down, running, running, down} {
		got = append(got, starts.update(report))
	}
	require.Equal(t, []bool{false, true, false, true, false, true}, got)
}

package fleet_test

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/stretchr/testify/require"
)

func notes(events []event.Event) (texts []string) {
	for _, e := range events {
		if note, ok := e.Body.(event.Note); ok {
			texts = append(texts, note.Text)
		}
	}
	return texts
}

func TestSleepingSubscriberHoldsUpNoneOf200(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		r := w.Begin()
		sleeper := must(w.Fleet.Follow(t.Context(), r.ID(), ""))
		var awake []<-chan fleet.Update
		for i := range 200 {
			awake = append(awake, must(w.Fleet.Follow(t.Context(), r.ID(), "")))
			<-awake[i]
		}
		for _, text := range []string{"a", "b", "c"} {
			r.Emit("greeting", "pve1", event.Note{Text: text})
			first := <-awake[0]
			require.Equal(t, []string{text}, notes(first.Events))
			for _, updates := range awake[1:] {
				require.Same(t, &first.Events[0], &(<-updates).Events[0], "one copy serves all")
			}
		}
		r.End(event.OK)
		pass(time.Second)
		missed := <-sleeper
		require.Equal(t, []string{"a", "b", "c"}, notes(missed.Events))
		require.Equal(t, "ok", missed.Run.Status)
		_, open := <-sleeper
		require.False(t, open)
	})
}

func TestOffsetHoldsWhenAnotherControllersJournalReplacesOurs(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		r := w.Begin()
		r.Emit("", "", event.Note{Text: "seen"})
		r.Kill()
		seen := <-must(w.Fleet.Follow(t.Context(), r.ID(), ""))
		var lines bytes.Buffer
		for _, e := range append(seen.Events[1:], event.Event{Seq: 1, Time: time.Now().Add(time.Second), Body: event.Note{Text: "new"}}) {
			require.NoError(t, json.NewEncoder(&lines).Encode(e))
		}
		m := r.Meta()
		m.Generation, m.Remote = 2, &journal.Remote{Closed: true}
		require.NoError(t, w.Store.Import(m, lines.Bytes(), event.History{}))
		for offset, want := range map[string][]string{seen.Run.Offset: {"new"}, "1-1": {"seen", "new"}, "odd": {"seen", "new"}} {
			require.Equal(t, want, notes((<-must(w.Fleet.Follow(t.Context(), r.ID(), offset))).Events), offset)
		}
	})
}

func TestClosedGatesShowUntilTheRunDies(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		r := w.Begin()
		r.Emit("greeting", "pve1", event.Waiting{For: "the gates are open", Gates: []string{"ceph: 2 PGs degraded"}})
		updates := must(w.Fleet.Follow(t.Context(), r.ID(), ""))
		require.Equal(t, []string{"ceph: 2 PGs degraded"}, (<-updates).Run.Live.Waits[0].ClosedGates)
		r.Kill()
		last := (<-updates).Run
		require.Equal(t, "interrupted", last.Status)
		require.Empty(t, last.Live.Waits)
		require.True(t, last.CanResume)
	})
}

func TestLiveReportIsSharedAndCatchesUp(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		r := w.Begin()
		updates := must(w.Fleet.Follow(t.Context(), r.ID(), ""))
		<-updates
		page := must(w.Fleet.Report(r.ID()))
		r.Emit("", "", event.Warning{Text: "careful"})
		<-updates
		require.Same(t, page, must(w.Fleet.Report(r.ID())))
		<-updates // without another event
		require.Len(t, must(w.Fleet.Report(r.ID())).Warnings, 1)
	})
}

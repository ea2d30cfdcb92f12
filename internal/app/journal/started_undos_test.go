package journal_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/stretchr/testify/require"
)

func TestAnUnfinishedReleaseCountsOnce(t *testing.T) {
	for _, killed := range []bool{true, false} {
		s := newStore(t)
		write := func(r *journal.Run, bodies ...event.Body) {
			for _, body := range bodies {
				require.NoError(t, r.Handle(t.Context(), event.Event{Run: r.ID(), Time: s.Now(), Step: "mount", Host: "a", Body: body}))
			}
			require.NoError(t, r.Close())
		}
		mount := event.ChangeStarted{Change: module.Change{ID: "m"}}
		mounted := event.ChangeDone{ID: "m"}
		unmount := event.UndoRegistered{ID: "u", Undo: module.Undo{Host: "a", Origin: &undo.Origin{Host: "a", RecordsStart: true}}}
		first := create(t, s)
		write(first, started(), mount, unmount, mounted)
		if killed {
			write(create(t, s), undo.Started{ID: "u", Of: first.ID()})
		} else {
			write(create(t, s), event.UndoDone{ID: "u", Of: first.ID(), Error: "no"}, event.RunDone{Status: event.Failed})
		}
		for _, undone := range []int{1, 0} {
			run, record, err := s.Resume(first.ID())
			require.NoError(t, err)
			require.Len(t, record.History.Pending, 1)
			require.Len(t, progress.NewIndex(record.History.Progress).Tasks[progress.Key{Step: "mount", Host: "a"}].UndoneItems, undone)
			write(run, started(), mount, mounted)
		}
	}
}

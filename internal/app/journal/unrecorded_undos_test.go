package journal

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/stretchr/testify/require"
)

// runWithUndo begins a Lua runbook that has registered the undo "u".
func runWithUndo(t *testing.T) *Run {
	t.Helper()
	run, err := (&Store{Dir: t.TempDir()}).Create(Meta{})
	require.NoError(t, err)
	for _, body := range []event.Body{
		replay.Batch{Entries: []replay.Entry{{Kind: replay.ScriptUndoAdded, Key: "k"}}},
		event.UndoRegistered{ID: "u", Undo: module.Undo{Host: "a", Origin: &undo.Origin{Key: "k"}}},
	} {
		require.NoError(t, run.Handle(t.Context(), event.Event{Run: run.id, Host: "a", Body: body}))
	}
	return run
}

func TestAResumeLearnsOfAnUndoThatBeganOnAFullDisk(t *testing.T) {
	for begun, lost := range []event.Body{event.ChangeDone{}, undo.Started{ID: "u"}} {
		run := runWithUndo(t)
		run.failed = syscall.ENOSPC
		require.ErrorIs(t, run.Handle(t.Context(), event.Event{Run: run.id, Host: "a", Body: lost}), syscall.ENOSPC)
		require.NoError(t, run.Close())
		require.FileExists(t, filepath.Join(run.Dir(), "undos-recorded"))

		for range 2 { // A refused resume neither loses the fact nor repeats it.
			resumed, record, err := run.store.Resume(run.id)
			require.NoError(t, err)
			require.Equal(t, []replay.Entry{{Kind: replay.UndoBegun, Key: "k"}}[:begun], record.History.Calls[1:])
			resumed.DiscardAttempt()
			require.NoError(t, resumed.Close())
		}
	}
}

func TestAnotherUnreadableJournalMattersOnlyForAPendingUndo(t *testing.T) {
	for _, isPending := range []bool{true, false} {
		run := runWithUndo(t)
		if !isPending {
			require.NoError(t, run.Handle(t.Context(), event.Event{Run: run.id, Host: "a", Body: event.UndoDone{ID: "u"}}))
		}
		require.NoError(t, run.Close())
		other, err := run.store.Create(Meta{})
		require.NoError(t, err)
		require.NoError(t, other.Close())
		require.NoError(t, os.Remove(other.file.Name()))
		require.NoError(t, os.Mkdir(other.file.Name(), 0o700))

		resumed, _, err := run.store.Resume(run.id)
		if isPending {
			require.ErrorContains(t, err, "cannot tell whether run "+other.id)
			continue
		}
		require.NoError(t, err)
		require.NoError(t, resumed.Close())
	}
}

package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// The undo of a Lua runbook runs even if the journal's disk is full, because it may start a guest. A resume must still learn that
// the undo has begun. So the run writes a small marker file in advance, and empties that file if it cannot record the start of
// an undo. Emptying a file needs no free space.

func (s *Store) undoMarker(id string) string { return filepath.Join(s.folder(id), "undos-recorded") }

func (s *Store) writeUndoMarker(id string) error {
	if err := safefile.WriteFile(s.undoMarker(id), []byte("yes\n"), 0o600); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	return nil
}

func isOfLuaRunbook(u module.Undo) bool { return u.Origin != nil && u.Origin.Task == "" }

// ensureUndoMarker creates the marker if an undo needs it. Call it with mu held, or before the run is shared.
func (r *Run) ensureUndoMarker(undos ...module.Undo) error {
	if !slices.ContainsFunc(undos, isOfLuaRunbook) {
		return nil
	}
	if _, err := os.Stat(r.store.undoMarker(r.id)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return r.hosts.withSpace(func() error { return r.store.writeUndoMarker(r.id) })
}

// markUnrecordedUndo empties the marker of a run, if it has one.
func (s *Store) markUnrecordedUndo(id string) error {
	if err := os.Truncate(s.undoMarker(id), 0); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// recordMissedUndos completes the journal and its loaded record if the marker is empty. The marker does not say which undo has
// begun, so all pending ones count as begun, and the resume asks the user about their work.
func (r *Run) recordMissedUndos(record *Record) error {
	marker, err := os.Stat(r.store.undoMarker(r.id))
	if errors.Is(err, fs.ErrNotExist) { // The pending undos may come from another controller, or from an older version.
		return r.ensureUndoMarker(lists.Map(record.History.Pending, func(p event.Pending) module.Undo { return p.Undo })...)
	}
	if err != nil || marker.Size() > 0 {
		return err
	}
	for _, p := range record.History.Pending {
		if !isOfLuaRunbook(p.Undo) {
			continue
		}
		last := record.Events[len(record.Events)-1]
		e := event.Event{Seq: last.Seq + 1, Time: last.Time, Run: r.id, Step: p.Step, Host: p.Undo.Host, Body: undo.Started{ID: p.ID}}
		if err := r.appendEvent(e); err != nil {
			return err
		}
		record.Events = append(record.Events, e)
	}
	record.History = event.Fold(record.Events)
	if err := r.file.Sync(); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	return r.store.writeUndoMarker(r.id)
}

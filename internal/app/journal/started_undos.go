package journal

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// Suppose that `pxrun release` unmounts a disk that a run has mounted, and then fails or is killed. The undo is still pending,
// and only the journal of the release shows that a resume must mount the disk again.

// addUndosStartedElsewhere corrects the progress of a run by the undos that other runs have begun for it.
func (s *Store) addUndosStartedElsewhere(record *Record) error {
	if !slices.ContainsFunc(record.Events, registersScriptUndo) {
		return nil
	}
	ids, err := s.allIDs()
	if err != nil {
		return err
	}
	events := slices.Clone(record.Events)
	hasPendingUndo := slices.ContainsFunc(record.History.Pending, func(p event.Pending) bool { return p.Undo.Origin != nil })
	for _, id := range ids {
		m, err := s.holding(id).readMeta(id)
		endedEarlier := m.Ended != nil && m.Ended.At.Before(record.History.Started)
		if err != nil || endedEarlier || id == record.Meta.ID { // A run without a record has not begun.
			continue
		}
		other, err := s.Load(id)
		if err == nil {
			events = withStartedUndos(events, other.Events, record.Meta.ID)
		} else if hasPendingUndo { // Otherwise the run's own journal says what has become of each undo.
			return fmt.Errorf("cannot tell whether run %s has begun an undo of this run; make its journal readable, and resume again: %w", id, err)
		}
	}
	corrected := event.Fold(events)
	record.History.Progress = corrected.Progress
	record.History.Calls = corrected.Calls
	return nil
}

func registersScriptUndo(e event.Event) bool {
	registered, ok := e.Body.(event.UndoRegistered)
	return ok && registered.Undo.Origin != nil
}

// withStartedUndos inserts into the events of a run the starts of its undos that another journal has. Each start goes before
// the next resume, so that it does not count against the work that this resume has repeated.
func withStartedUndos(own, other []event.Event, run string) []event.Event {
	for _, e := range other {
		started, _ := e.Body.(undo.Started)
		if done, ok := e.Body.(event.UndoDone); ok && done.Error != "" { // Older versions record only the failure.
			started = undo.Started{ID: done.ID, Of: done.Of}
		}
		if started.Of != run {
			continue
		}
		at := slices.IndexFunc(own, func(next event.Event) bool {
			_, begins := next.Body.(event.RunStarted)
			return begins && next.Time.After(e.Time)
		})
		if at <= 0 {
			at = len(own)
		}
		own = slices.Insert(own, at, event.Event{Run: run, Host: e.Host, Body: started})
	}
	return own
}

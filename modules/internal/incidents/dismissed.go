package incidents

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// find compares the last reading with the mark of a record, and queues the dismissed events for the log.
func (w *Watch) find(r *record, run incident.Run) []incident.Incident {
	if r.Update != nil {
		run.OfUpdate = r.Update.explains
	}
	found, dismissed := incident.Examine(r.Baseline, w.reading, run)
	if r.Update != nil {
		r.Update.adopt(dismissed)
	}
	var lines []string
	r.Logged, lines = r.Logged.Add(append(dismissed, w.dismissedElsewhere...))
	w.unlogged = append(w.unlogged, lines...)
	return found
}

// logDismissed writes the queued lines to the run's journal. A plan has no journal, and leaves them to its run.
func (w *Watch) logDismissed(t module.Target) {
	for _, line := range w.unlogged {
		t.Log("", line)
		w.loggedMore = true
	}
	w.unlogged = nil
}

// storeLogged saves what has been logged in a record that outlasts the run.
func (w *Watch) storeLogged(ctx context.Context, t module.Target) {
	if w.stored && w.loggedMore {
		_ = w.store(ctx, t) // at worst, the next run repeats some lines
	}
}

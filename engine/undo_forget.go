package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/inventory"
)

// Forget takes temporary changes off the record without reverting them. Like Undo it takes the lease, and returns what
// is still on record.
func (e *Engine) Forget(ctx context.Context, site *inventory.Site, pending []event.Pending) ([]event.Pending, error) {
	_, release, err := e.Hold(ctx, site, hostsConcerned(pending))
	if err != nil {
		return pending, err
	}
	defer release()
	for i, p := range pending {
		// The event that reports a finished undo removes it from the record. ByChange says that no undo command has run.
		undone := e.undoneOf(site, p)
		undone.ByChange = true
		if err := e.cfg.Bus.Emit(ctx, p.Step, p.Undo.Host, undone); err != nil {
			return pending[i:], err
		}
		e.tell(ctx, p.Step, undone.About, event.Note{Text: "forgotten: " + p.Undo.Summary, Result: true})
	}
	return nil, nil
}

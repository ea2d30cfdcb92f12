package journal

import (
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// repeats has the long parts of events that this process has written to the journal.
type repeats map[[2]string]bool

// shorten returns an event as the journal stores it: without the long parts that another line has.
func (r repeats) shorten(e event.Event) event.Event {
	switch b := e.Body.(type) {
	case event.StepPlanned:
		b.Changes = lists.Map(b.Changes, withoutUndoCommand)
		e.Body = b
	case event.ChangeStarted:
		b.Change = withoutUndoCommand(b.Change)
		e.Body = b
	case event.UndoRegistered: // A node's record is trusted only with the undos of its own cluster, so each host gets the script.
		if reference := b.ScriptReference(); reference != "" && r.isRepeat(b.Undo.Host, reference) {
			b.Undo.Command.Script = reference
			e.Body = b
		}
	case event.BlockPlanned: // The block is planned again before each host, and reports show the first plan.
		if r.isRepeat(b.Kind(), b.Block) {
			b.Showing = module.Showing{Title: b.Showing.Title, Lead: b.Showing.Lead}
			e.Body = b
		}
	}
	return e
}

func (r repeats) isRepeat(scope, text string) bool {
	key := [2]string{scope, text}
	defer func() { r[key] = true }()
	return r[key]
}

// withoutUndoCommand leaves the command to the event UndoRegistered, which alone can make an undo pending.
func withoutUndoCommand(c module.Change) module.Change {
	if c.Undo != nil {
		c.Undo = new(*c.Undo)
		c.Undo.Command, c.Undo.ByHand = transport.Command{}, ""
	}
	return c
}

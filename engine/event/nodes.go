package event

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/expect"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
)

// updateNodeStates notes what an event says about the state of a node.
func (f *Folding) updateNodeStates(e Event) {
	nodes := &f.h.Nodes
	switch b := e.Body.(type) {
	case StepStarted:
		nodes.StartStep(e.Step, b.Module)
	case ChangeStarted:
		inPlace := slices.ContainsFunc(f.h.InPlace, func(p expect.InPlace) bool { return p.Node == b.Change.Host })
		nodes.StartChange(e.Run, e.Step, b.Change, inPlace)
	case ChangeDone:
		nodes.EndChange(e.Step, e.Host, b.ID, nodestate.Ending{Failed: b.Error != "", Untouched: b.Untouched, GoesOn: b.GoesOn})
	case HostDone:
		if !f.planning && (b.Status == OK || b.Status == Changed) {
			nodes.CompleteStep(e.Step, e.Host)
		}
	case UndoDone:
		if b.Error == "" {
			nodes.CompleteUndo(e.Host, b.ID)
		}
	}
}

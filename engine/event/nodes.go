package event

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
)

// updateNodeStates passes an event on to History.Nodes. That field tracks in which state a run has left each Proxmox VE node,
// such as drained or half upgraded, so that pxrun can tell the user after a failure. f is building the History f.h from a
// journal.
func (f *Folding) updateNodeStates(e Event) {
	nodes := &f.h.Nodes
	switch b := e.Body.(type) {
	case StepStarted:
		nodes.StartStep(e.Step, b.Module)
	case ChangeStarted:
		withoutDrain := slices.ContainsFunc(f.h.InPlace, func(p module.InPlace) bool { return p.Node == b.Change.Host })
		nodes.StartChange(e.Run, e.Step, b.Change, withoutDrain)
	case ChangeDone:
		nodes.EndChange(e.Step, e.Host, b.ID, nodestate.Ending{
			Failed:    b.Error != "",
			Untouched: b.Untouched, // It failed before it changed anything.
			GoesOn:    b.GoesOn,    // It may still be running on the node.
		})
	case HostDone:
		if !f.planning && (b.Status == OK || b.Status == Changed) { // A plan emits HostDone too.
			nodes.CompleteStep(e.Step, e.Host)
		}
	case UndoDone:
		if b.Error == "" {
			nodes.CompleteUndo(e.Host, b.ID)
		}
	}
}

package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a block has run "stop" and "convert", and then "start" in its rescue or always section. If the user edits
// "convert", repeating only that task would convert the data of a running service. So "stop" must run again too.
//
// Only commands, files and the like (usesGeneralModule) record their arguments, so only their edits can be detected. A
// pastCall is a task (node) on one host and item, with its entry in the journal (recorded).

// addLaterEditInBlock makes preparation ("stop") start over if a later task ("convert") was edited, and either changes the host
// or has failed. If the user is asked about that task, the question covers the preparation.
func (w *pastWork) addLaterEditInBlock(h *callFacts, preparation pastCall) {
	if !w.cleanupRanAfter(preparation.node, preparation.host) {
		return
	}
	for _, later := range w.tasksOfBlock[preparation.node.handlingBlocks.Outermost()] {
		isLaterWork := later.index > preparation.node.index && later.usesGeneralModule() && !later.cleansUpAfter(preparation.node)
		if !isLaterWork {
			continue
		}
		for _, laterCall := range w.callsOf(later, preparation.call.host, w.originalResults()) {
			changesHost := later.affectsLaterTasks() && !laterCall.isRead()
			needsEarlierWork := changesHost || laterCall.recorded.Ending == progress.Failed
			if needsEarlierWork && w.compareArguments(laterCall) == identity.Different {
				h.MayHavePrepared = w.isSucceededCommand(laterCall)
				h.CleanedUp = !h.MayHavePrepared
				h.doubtIDs[resume.MayHavePrepared] = w.argumentsDigest(laterCall)
				return
			}
		}
	}
}

// hasLaterChangeInBlock searches for "start": a later task of the block that has changed the host, other than by writing a file.
func (w *pastWork) hasLaterChangeInBlock(edited *node, host string) bool {
	return slices.ContainsFunc(w.tasksOfBlock[edited.handlingBlocks.Outermost()], func(later *node) bool {
		return later.index > edited.index && !later.writesFiles() && w.hasChanged(later, host)
	})
}

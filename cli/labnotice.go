package cli

import (
	"context"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/labsite"
	"github.com/pxrun/pxrun/runbooks"
)

// noteTemporaryLab tells a person that the lab ends with the command, and how to keep one. Scripts that read standard error see nothing.
func (a *app) noteTemporaryLab(doc *runbooks.Document) {
	if !a.ErrTerminal || a.global.quiet || a.global.json {
		return
	}
	command := "pxrun lab up --detach"
	for _, file := range doc.Names {
		command += " " + shellescape.Quote(file)
	}
	a.note("No lab is running: using a temporary one with fresh hosts, which ends with this command.")
	hint := "To keep a lab: " + command + a.stateFlag()
	if len(doc.Site.Clusters) > 0 {
		hint += " (add --formed for a cluster with guests)"
	}
	a.note(hint)
}

// noteStandIns says, when a lab starts, what it does not prove.
func (a *app) noteStandIns(standIns []string) {
	if len(standIns) > 0 && !a.global.quiet {
		a.note(labsite.StandInNote(standIns))
	}
}

// noteUnusedLab warns a person who may have forgotten --lab.
func (a *app) noteUnusedLab(ctx context.Context, doc *runbooks.Document) {
	if a.ErrTerminal && a.labRuns(ctx, doc) {
		a.note("A lab of this site is running, but without --lab this command connects to the real hosts.")
	}
}

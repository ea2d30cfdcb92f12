package cli

import (
	"context"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/labsite"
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
	a.note("No lab is running. Using a temporary lab with fresh hosts, which is removed when this command exits.")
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

// labNotes says what a command on a lab has not proved.
type labNotes struct {
	a       *app
	doc     *runbooks.Document
	access  *labsite.Access
	running bool // the lab was there before the command
}

// expect tells a lab what is about to run. It returns nil for a lab that cannot be told.
func (a *app) expect(ctx context.Context, doc *runbooks.Document, o networkOptions, access *labsite.Access, running bool) *labNotes {
	if err := access.Expect(ctx, doc, o.cluster, o.scripted); err != nil {
		a.note("Tasks that the lab cannot simulate will fail (" + err.Error() + "). Restart the lab: pxrun lab down, pxrun lab up")
		return nil
	}
	return &labNotes{a, doc, access, running}
}

func (l *labNotes) notTried(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	return l.access.NotTried(ctx)
}

// close has the list for a command that is no run.
func (l *labNotes) close() {
	if l != nil && l.a.practice == nil {
		for _, line := range l.notTried(context.Background()) {
			l.a.note(line)
		}
	}
}

// Follow gives the runbook as it is run on this network.
func (n *network) Follow(book *engine.Runbook) *engine.Runbook {
	if n.lab == nil {
		return book
	}
	return n.lab.access.Follow(book)
}

// LabID identifies the lab; "" for real hosts.
func (n *network) LabID() string {
	if n.lab == nil {
		return ""
	}
	return n.lab.access.ID()
}

// LastWarnings is for event.BusConfig.
func (n *network) LastWarnings(ctx context.Context, status event.Status) (lines []string) {
	l := n.lab
	if l == nil {
		return nil
	}
	if len(l.access.Assumed) > 0 {
		lines = append(lines, labsite.AssumedNote(l.access.Assumed))
	}
	if l.running && l.access.OfOtherBuild() {
		lines = append(lines, "Another version of pxrun started this lab, and an older lab may lack what this version needs. "+
			"To restart the lab: pxrun lab down, pxrun lab up")
	}
	if l.running && (status == event.Refused || status == event.Failed) && l.access.Outgrown(l.doc) {
		lines = append(lines, "The site has changed since the lab was built. To rebuild the lab: pxrun lab down, pxrun lab up")
	}
	return append(lines, l.notTried(ctx)...)
}

package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A follow-up task, such as a restart after a new config file, must run even if the run that made the change was
// interrupted. Runs therefore keep notes in files on the hosts: one for the change, and a completion for each follow-up. A
// random token links the notes of one task and process. This file loads them when a run connects to a host.
//
// The runbook may have been edited since. Notes that refer to a list by index are renumbered, and notes whose task or item is
// gone cause a warning.

// isChangeNote distinguishes the note of a change from a completion, which names the completed follow-up.
func isChangeNote(note followup.Note) bool { return note.FollowUp == "" }

// followUpProbes returns the commands to prefetch for readFollowUpNotes. A runbook without follow-up tasks needs none.
func (b *book) followUpProbes() []command {
	if len(b.followUps.followers) == 0 {
		return nil
	}
	return []command{followup.Read}
}

// readFollowUpNotes loads a host's notes into b.followUps. It warns of notes whose task or item no longer exists.
func (e *Engine) readFollowUpNotes(ctx context.Context, b *book, k *link) {
	followUps := b.followUps
	_, reads := k.conns()
	if len(followUps.followers) == 0 || reads == nil {
		return
	}
	result, err := reads.Run(ctx, followup.Read)
	if err = cmp.Or(err, result.Err(followup.Read)); err != nil {
		e.tell(ctx, "", k.host.Name, event.Warning{Text: "cannot read the list of pending follow-up tasks: " + err.Error()})
	}
	notes := b.renumberCalls(followup.Parse(result.Out()))
	e.warnOfRenamedSources(ctx, b, k, notes)
	current, removed := b.renumberItems(followup.WithoutWithdrawn(notes))
	for _, note := range removed {
		e.tell(ctx, note.Step, k.host.Name, event.Warning{Text: fmt.Sprintf("item %q of %s made a change in run %s, and for_each no longer "+
			"has that item. If a follow-up task is still pending for that item, do its work manually", note.Item, note.Step, note.Run)})
	}
	followUps.mu.Lock()
	defer followUps.mu.Unlock()
	for _, note := range notes { // The cleanup must find all files, including those of withdrawn changes.
		followUps.tokensByHost[k.host.Name] = append(followUps.tokensByHost[k.host.Name], note.Token)
	}
	// The book has no access to the engine, and needs these two functions to interpret the notes.
	followUps.limitAllows = e.limitAllows
	followUps.outputsOfRun = e.cfg.OutputsOfRun
	for _, note := range current {
		followUps.addNote(note)
	}
}

// warnOfRenamedSources warns once of each noted change whose task is no longer in the runbook.
func (e *Engine) warnOfRenamedSources(ctx context.Context, b *book, k *link, notes []followup.Note) {
	for i, note := range notes {
		firstOfToken := i == 0 || notes[i-1].Token != note.Token
		isChangeOfRunbook := isChangeNote(note) && strings.HasPrefix(note.Step, b.rb.Name+"/")
		if firstOfToken && isChangeOfRunbook && b.byPath(note.Step) == nil {
			e.tell(ctx, "", k.host.Name, event.Warning{Text: fmt.Sprintf("%s made a change in run %s, and no task has that name "+
				"now, so its follow-up tasks will not run. To run them, restore the task's old name and apply once. Alternatively, do their work "+
				"manually, then remove %s.* from /var/lib/pxrun/owed or ~/.local/state/pxrun/owed", note.Step, note.Run, note.Token)})
		}
	}
}

// addNote stores a note that was read from a host. The caller holds f.mu.
func (f *pendingFollowUps) addNote(note followup.Note) {
	isOfThisProcess := note.Token == f.tokens[note.Step] || f.completedByThisProcess[completionKeyOf(note)]
	if isOfThisProcess { // a host is read again after a checkpoint
		return
	}
	if isChangeNote(note) {
		f.earlier = append(f.earlier, note)
	} else {
		f.completed[completionKeyOf(note)] = true
		f.completions = append(f.completions, note)
		f.lastSequence = max(f.lastSequence, note.Sequence)
	}
	f.due = nil // The due follow-ups must be computed again.
}

// isAfterHookPending reports whether another process has changed a host, and has not run the task's after hook there.
func (t *target) isAfterHookPending(c *call, host string) bool {
	return slices.ContainsFunc(t.b.pendingChanges(t.n, c.host, c.item), func(change followup.Note) bool {
		return change.Step == t.n.task.Path && change.Machine == host
	})
}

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

// Suppose that a run has written a new config file, and was interrupted before the follow-up task restarted the service.
// The next run must still restart it. Runs therefore leave notes in files on the hosts:
//
//   - A change note says that a task has made a change. Note.Step is the path of that task.
//   - A completion says that one follow-up of that change has run. Note.FollowUp is the path of the follow-up.
//   - A withdrawal cancels a change note.
//
// The notes about one task and process share a random token, which also names their files. This file loads the notes when
// a run connects to a host.

// readFollowUpNotes loads the notes of the host behind a link into b.followUps.
func (e *Engine) readFollowUpNotes(ctx context.Context, b *book, k *link) {
	_, reads := k.conns() // nil if the host was not reached
	if len(b.followUpProbes()) == 0 || reads == nil {
		return
	}
	result, err := reads.Run(ctx, followup.Read)
	if err = cmp.Or(err, result.Err(followup.Read)); err != nil {
		e.tell(ctx, "", k.host.Name, event.Warning{Text: "cannot read the list of pending follow-up tasks: " + err.Error()})
	}

	// The user may have reordered a for_each list since, so the indexes in the notes must be updated. If the loop is around a
	// call of another runbook, the index is part of the task's path.
	notes := b.renumberRunbookCalls(followup.Parse(result.Out()))
	e.warnOfRenamedSources(ctx, b, k, notes)

	// If the loop is the task's own, the index is the note's item.
	current, removed := b.renumberItems(followup.WithoutWithdrawn(notes))
	e.warnOfRemovedNoteItems(ctx, k, removed)

	e.storeLoadedNotes(b.followUps, k.host.Name, notes, current)
}

// followUpProbes returns the commands to prefetch for readFollowUpNotes. A runbook without follow-up tasks needs none.
func (b *book) followUpProbes() []command {
	if len(b.followUps.followers) == 0 || b.scripted { // A Lua script keeps its notes in its own log.
		return nil
	}
	return []command{followup.Read}
}

func isChangeNote(note followup.Note) bool { return note.FollowUp == "" }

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

func (e *Engine) warnOfRemovedNoteItems(ctx context.Context, k *link, removed []followup.Note) {
	for _, note := range removed {
		e.tell(ctx, note.Step, k.host.Name, event.Warning{Text: fmt.Sprintf("item %q of %s made a change in run %s, and for_each no longer "+
			"has that item. If a follow-up task is still pending for that item, do its work manually", note.Item, note.Step, note.Run)})
	}
}

// storeLoadedNotes adds a host's current notes to followUps. It keeps the tokens of all notes, even of withdrawn ones,
// because the cleanup must find all their files.
func (e *Engine) storeLoadedNotes(followUps *followUpState, host string, all, current []followup.Note) {
	followUps.mu.Lock()
	defer followUps.mu.Unlock()
	for _, note := range all {
		followUps.tokensByHost[host] = append(followUps.tokensByHost[host], note.Token)
	}
	// followUps has no access to the engine, and needs these two functions to interpret the notes.
	followUps.limitAllows = e.limitAllows
	followUps.outputsOfRun = e.cfg.OutputsOfRun
	for _, note := range current {
		followUps.addNote(note)
	}
}

// addNote stores a note that was read from a host. The caller holds f.mu.
func (f *followUpState) addNote(note followup.Note) {
	isOfThisProcess := note.Token == f.ownTokens[note.Step] || f.completedByThisProcess[completionKeyOf(note)]
	if isOfThisProcess { // a host is read again after a checkpoint
		return
	}
	if isChangeNote(note) {
		f.earlierChanges = append(f.earlierChanges, note)
	} else {
		f.completed[completionKeyOf(note)] = true
		f.completions = append(f.completions, note)
		f.lastSequence = max(f.lastSequence, note.Sequence)
	}
	f.due = nil // The due follow-ups must be computed again.
}

// isAfterHookPending reports whether the loaded notes say that another process has changed a host, and has not run the
// task's after hook there. The notes keep such a hook pending as if it were a follow-up of its own task.
func (t *target) isAfterHookPending(c *call, host string) bool {
	return slices.ContainsFunc(t.b.pendingChanges(t.n, c.host, c.item), func(change followup.Note) bool {
		return change.Step == t.n.task.Path && change.Machine == host
	})
}

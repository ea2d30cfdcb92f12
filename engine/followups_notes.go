package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/zclconf/go-cty/cty"
)

// This file writes and reads the notes that keep follow-ups pending (see followups.go). book.followUps has a copy of them.
//
//   - A change note says that a task has made a change. Note.Step is the path of that task.
//   - A completion says that one follow-up of that change has run. Note.FollowUp is the path of the follow-up.
//   - A withdrawal cancels a change note.
//
// The notes of one task and process share a random token, which also names their files. A run reads the notes of all its hosts,
// so any connected host can take a note. An HCL runbook that a Lua script calls keeps its notes in the script's log instead,
// where only the retry of that call finds them.

// recordChanges writes one note for each host that the call will change. After an error, the changes must not be made.
func (a *attempt) recordChanges(ctx context.Context) error {
	followers := a.r.b.followUps.followers[a.n.task.Path]
	if len(followers) == 0 || a.n.neverChanges(a.call) {
		return nil
	}
	follower := followers[0].task.Path // only for the messages
	itemValue, listLength := a.r.b.listItem(a.n, a.call)
	for _, host := range hostsToNote(a.changes) {
		note := a.r.addChangeNote(a.n, a.call, host, itemValue, listLength)
		if err := a.r.writeNotes(ctx, host, note); errors.Is(err, errNoHostConnected) { // The task may be the one that powers hosts on.
			text := fmt.Sprintf("cannot record the pending follow-up task %s, so that task will not run if this run is interrupted: %v",
				follower, err)
			a.r.e.tell(ctx, a.n.task.Path, host, event.Warning{Text: text})
		} else if err != nil {
			return fmt.Errorf("nothing was changed, because the pending follow-up task %s cannot be recorded: %w", follower, err)
		}
	}
	return nil
}

// hostsToNote lists each changed host once.
func hostsToNote(changes []module.Change) (hosts []string) {
	for _, change := range withoutQuestions(changes) {
		hosts = lists.AppendNew(hosts, change.Host)
	}
	return hosts
}

// addChangeNote builds the note of a change, and adds it to this process's own notes.
func (r *run) addChangeNote(n *node, c *call, changedHost string, itemValue cty.Value, listLength int) followup.Note {
	followUps, path := r.b.followUps, n.task.Path
	followUps.mu.Lock()
	defer followUps.mu.Unlock()
	token := cmp.Or(followUps.ownTokens[path], rand.Text())
	followUps.ownTokens[path] = token
	note := followup.Note{
		Token: token, Step: path, Run: r.e.cfg.RunID,
		Host:    n.hostKey(c.host), // the host for which the task runs; "" if it runs once for all
		Machine: changedHost,       // the host that is changed, which may be a delegate
		Item:    c.item,            // the for_each key
		Limit:   r.e.cfg.Limit,     // the run's --limit
	}
	// With these fields, a later run can recognize the task and item even if their lists were reordered. The token is a salt.
	note.Digest, note.Length = itemDigest(token, itemValue), listLength // of the task's own for_each
	note.Arguments = r.b.digestOfIndexedTask(n, note)                   // of a runbook that is called for each item of a list
	note.LoopItem = itemDigest(token, c.loopItem)                       // of an enclosing loop over results
	followUps.ownChanges = append(followUps.ownChanges, note)
	return note
}

// withdrawChanges cancels what recordChanges has noted, after the task has failed without changing anything.
func (t *target) withdrawChanges(ctx context.Context, changes ...module.Change) {
	hosts := hostsToNote(changes)
	slices.Sort(hosts)
	for _, host := range hosts {
		withdrawal, wasNoted := t.b.followUps.withdrawOwnNote(t.n, t.currentCall(), host)
		if !wasNoted {
			continue
		}
		if err := t.run.writeNotes(context.WithoutCancel(ctx), host, withdrawal); err != nil {
			text := "cannot record that nothing was changed, so a later apply may run the follow-up tasks: " + err.Error()
			t.e.tell(ctx, t.n.task.Path, host, event.Warning{Text: text})
		}
	}
}

// withdrawOwnNote replaces the note of addChangeNote with a withdrawal, which is a special completion.
func (f *followUpState) withdrawOwnNote(n *node, c *call, changedHost string) (withdrawal followup.Note, wasNoted bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.ownChanges, func(change followup.Note) bool {
		return change.Step == n.task.Path && change.Host == n.hostKey(c.host) && change.Item == c.item && change.Machine == changedHost
	})
	if i < 0 {
		return followup.Note{}, false
	}
	withdrawal = f.ownChanges[i].Withdrawal()
	f.ownChanges = slices.Delete(f.ownChanges, i, i+1)
	f.completions = append(f.completions, withdrawal)
	return withdrawal, true
}

// recordCompletion notes on the task's machine that the call has succeeded, and so has followed up all changes that came before.
func (a *attempt) recordCompletion(ctx context.Context) {
	if len(a.n.followedPaths()) == 0 {
		return
	}
	completions := a.r.addCompletionNotes(a.n, a.call)
	if len(completions) == 0 {
		return
	}
	if err := a.r.writeNotes(context.WithoutCancel(ctx), a.readOnly.Host().Name, completions...); err != nil {
		text := "cannot record that the task succeeded, so a later apply may repeat it: " + err.Error()
		a.r.e.tell(ctx, a.n.task.Path, a.call.host, event.Warning{Text: text})
	}
}

// addCompletionNotes builds a completion for each change that the task follows, unless this process has written it already.
func (r *run) addCompletionNotes(n *node, c *call) (completions []followup.Note) {
	followUps := r.b.followUps
	itemValue, listLength := r.b.listItem(n, c)
	followUps.mu.Lock()
	defer followUps.mu.Unlock()
	for _, change := range followUps.allChanges() {
		note := change.Completion(n.task.Path, n.hostKey(c.host), c.item)
		key := completionKeyOf(note)
		if !slices.Contains(n.followedPaths(), change.Step) || followUps.completedByThisProcess[key] {
			continue
		}
		followUps.completed[key] = true // by any process
		followUps.completedByThisProcess[key] = true
		note.Sequence = followUps.lastSequence + 1 // after all notes of earlier processes
		note.Digest = itemDigest(note.Token, itemValue)
		note.Length = listLength
		note.LoopItem = itemDigest(note.Token, c.loopItem)
		completions = append(completions, note)
	}
	return completions
}

// errNoHostConnected says that there is no place for notes, as before machines are switched on.
var errNoHostConnected = errors.New("no host is connected")

// writeNotes writes notes of one task on a host, or else on the first other host that takes them.
func (r *run) writeNotes(ctx context.Context, host string, notes ...followup.Note) (err error) {
	if r.b.scripted { // The notes go into the script's log.
		return r.b.scriptCall.RecordFollowUpNotes(ctx, notes)
	}
	for _, name := range slices.Compact(append([]string{host}, r.b.hosts...)) {
		connected, failure := r.runIfConnected(ctx, name, followup.Write(notes...))
		if !connected {
			continue
		}
		// Even a failed write may leave a file, which the cleanup at the end of the run has to find.
		r.b.followUps.mu.Lock()
		for _, note := range notes {
			r.b.followUps.tokensByHost[name] = append(r.b.followUps.tokensByHost[name], note.Token)
		}
		r.b.followUps.mu.Unlock()
		if failure == nil {
			return nil
		}
		err = cmp.Or(err, failure)
	}
	return cmp.Or(err, errNoHostConnected)
}

// runIfConnected runs a command on a host without invalidating the prefetched reads. connected is false if the host is not
// connected.
func (r *run) runIfConnected(ctx context.Context, host string, c command) (connected bool, err error) {
	k, err := r.e.links.of(r.b.rb.Site, host)
	if err != nil {
		return false, err
	}
	raw, _ := k.conns()
	if raw == nil {
		return false, nil
	}
	result, err := raw.Run(ctx, c)
	if err = cmp.Or(err, result.Err(c)); err != nil {
		return true, fmt.Errorf("%s: %w", host, err)
	}
	return true, nil
}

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

// loadFollowUpsOfCall prepares the follow-ups of the runbook b, which a script has called.
//
// b.followUps lists the follow-ups of each source task: for example, the restart for a task that writes a config file. A source
// with an after hook also appears in its own list. This function removes those entries, and the sources in built-in runbooks
// and hooks.
//
// It then loads the notes of the call's earlier attempts, with their for_each keys updated to the present items. These notes
// have no files on a host to clean up, so storeLoadedNotes gets an empty host and a nil list for the cleanup.
func (e *Engine) loadFollowUpsOfCall(b *book) {
	followers := b.followUps.followers // by the path of the task that they follow
	if isRecorded := b.scriptCall != nil; !isRecorded {
		clear(followers)
		return
	}
	for path, tasks := range followers {
		source := b.byPath(path)
		isAfterHook := func(n *node) bool { return n == source } // The journal already records whether such a hook is due.
		followers[path] = slices.DeleteFunc(tasks, isAfterHook)
		if source == nil || !source.isUserTask() || len(followers[path]) == 0 {
			delete(followers, path)
		}
	}
	notes, _ := b.renumberItems(followup.WithoutWithdrawn(b.scriptCall.FollowUpNotes()))
	e.storeLoadedNotes(b.followUps, "", nil, notes)
}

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
)

// A follow-up task, such as a restart after a new config file, must run even if the run that made the change was
// interrupted. Runs therefore keep notes in files on the hosts. recordChanges writes a note before the change,
// recordCompletion writes one after the follow-up, and the next run loads both with readFollowUpNotes. A random token links
// the notes of one task and process. Note.By names the follow-up in a completion, and is empty in the note of a change.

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
	for _, note := range notes {
		followUps.tokensByHost[k.host.Name] = append(followUps.tokensByHost[k.host.Name], note.Token)
	}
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
		isChangeOfRunbook := note.By == "" && strings.HasPrefix(note.Step, b.rb.Name+"/")
		if firstOfToken && isChangeOfRunbook && b.byPath(note.Step) == nil {
			e.tell(ctx, "", k.host.Name, event.Warning{Text: fmt.Sprintf("%s made a change in run %s, and no task has that name "+
				"now, so its follow-up tasks will not run. To run them, restore the task's old name and apply once. Alternatively, do their work "+
				"manually, then remove %s.* from /var/lib/pxrun/owed or ~/.local/state/pxrun/owed", note.Step, note.Run, note.Token)})
		}
	}
}

// addNote stores a note that was read from a host. The caller holds f.mu.
func (f *pendingFollowUps) addNote(note followup.Note) {
	isOfThisProcess := note.Token == f.tokens[note.Step] || f.completedNow[completionOf(note)]
	if isOfThisProcess { // a host is read again after a checkpoint
		return
	}
	if isChange := note.By == ""; isChange {
		f.earlier = append(f.earlier, note)
	} else {
		f.completed[completionOf(note)] = true
		f.completions = append(f.completions, note)
		f.sequence = max(f.sequence, note.Sequence)
	}
	f.due = nil // The due follow-ups must be computed again.
}

// isAfterHookPending reports whether another process has changed a host, and has not run the task's after hook there.
func (t *target) isAfterHookPending(asked *call, host string) bool {
	return slices.ContainsFunc(t.b.pendingChanges(t.n, asked.host, asked.item), func(change followup.Note) bool {
		return change.Step == t.n.task.Path && change.At == host
	})
}

// recordChanges notes on the hosts that changes need follow-ups. If the hosts refuse that note, the changes are not made.
func (r *run) recordChanges(ctx context.Context, n *node, asked *call, changes []module.Change) error {
	followUps, path := r.b.followUps, n.task.Path
	if len(followUps.followers[path]) == 0 || n.neverChanges(asked) {
		return nil
	}
	var notedHosts []string
	value, length := r.b.listItem(n, asked)
	for _, c := range acts(changes) {
		if slices.Contains(notedHosts, c.Host) {
			continue
		}
		notedHosts = append(notedHosts, c.Host)
		followUps.mu.Lock()
		followUps.tokens[path] = cmp.Or(followUps.tokens[path], rand.Text())
		change := followup.Note{
			Token: followUps.tokens[path], Step: path, Run: r.e.cfg.RunID, Host: n.hostKey(asked.host), Item: asked.item,
			At: c.Host, Limit: r.e.cfg.Limit, Digest: itemDigest(followUps.tokens[path], value), Length: length,
		}
		change.Arguments = r.b.argumentsInCall(n, change)
		change.LoopItem = itemDigest(change.Token, asked.loopItem)
		followUps.own = append(followUps.own, change)
		followUps.mu.Unlock()
		follower := followUps.followers[path][0].task.Path
		if err := r.writeNotes(ctx, c.Host, change); errors.Is(err, errNoHostConnected) {
			text := fmt.Sprintf("cannot record the pending follow-up task %s, so that task will not run if this run is interrupted: %v", follower, err)
			r.e.tell(ctx, path, c.Host, event.Warning{Text: text})
		} else if err != nil {
			return fmt.Errorf("nothing was changed, because the pending follow-up task %s cannot be recorded: %w", follower, err)
		}
	}
	return nil
}

// withdrawChanges cancels what recordChanges has noted, after the task has failed without changing anything.
func (r *run) withdrawChanges(ctx context.Context, n *node, asked *call, changes []module.Change) {
	followUps := r.b.followUps
	for _, host := range slices.Compact(slices.Sorted(slices.Values(lists.Map(acts(changes), hostOf)))) {
		followUps.mu.Lock()
		i := slices.IndexFunc(followUps.own, func(change followup.Note) bool {
			return change.Step == n.task.Path && change.Host == n.hostKey(asked.host) && change.Item == asked.item && change.At == host
		})
		if i < 0 {
			followUps.mu.Unlock()
			continue
		}
		withdrawal := followUps.own[i].Withdrawal()
		followUps.own = slices.Delete(followUps.own, i, i+1)
		followUps.completions = append(followUps.completions, withdrawal)
		followUps.mu.Unlock()
		if err := r.writeNotes(context.WithoutCancel(ctx), host, withdrawal); err != nil {
			text := "cannot record that nothing was changed, so a later apply may run the follow-up tasks: " + err.Error()
			r.e.tell(ctx, n.task.Path, host, event.Warning{Text: text})
		}
	}
}

func hostOf(c module.Change) string { return c.Host }

// recordCompletion notes that a task has succeeded for a host and item, and so has followed up all changes that came before.
func (r *run) recordCompletion(ctx context.Context, n *node, asked *call, at string) {
	followUps := r.b.followUps
	if len(n.followedPaths()) == 0 {
		return
	}
	var completions []followup.Note
	value, length := r.b.listItem(n, asked)
	followUps.mu.Lock()
	for _, change := range slices.Concat(followUps.earlier, followUps.own) {
		note := change.Completion(n.task.Path, n.hostKey(asked.host), asked.item)
		if slices.Contains(n.followedPaths(), change.Step) && !followUps.completedNow[completionOf(note)] {
			followUps.completed[completionOf(note)] = true
			followUps.completedNow[completionOf(note)] = true
			note.Sequence = followUps.sequence + 1
			note.Digest = itemDigest(note.Token, value)
			note.Length = length
			note.LoopItem = itemDigest(note.Token, asked.loopItem)
			completions = append(completions, note)
		}
	}
	followUps.mu.Unlock()
	if len(completions) == 0 {
		return
	}
	if err := r.writeNotes(context.WithoutCancel(ctx), at, completions...); err != nil {
		text := "cannot record that the task succeeded, so a later apply may repeat it: " + err.Error()
		r.e.tell(ctx, n.task.Path, asked.host, event.Warning{Text: text})
	}
}

// errNoHostConnected says that there is no place for notes, as before machines are switched on.
var errNoHostConnected = errors.New("no host is connected")

// writeNotes writes notes of one task on a host, or else on the first other host that takes them.
func (r *run) writeNotes(ctx context.Context, host string, notes ...followup.Note) (err error) {
	for _, name := range slices.Compact(append([]string{host}, r.b.hosts...)) {
		asked, failure := r.runIfConnected(ctx, name, followup.Write(notes...))
		if !asked {
			continue
		}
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

// runIfConnected runs a command on a host without invalidating the prefetched reads. asked is false if the host is not
// connected.
func (r *run) runIfConnected(ctx context.Context, host string, c command) (asked bool, err error) {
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

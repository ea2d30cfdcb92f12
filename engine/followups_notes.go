package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/zclconf/go-cty/cty"
)

// A follow-up task, such as a restart after a new config file, must run even if the run that made the change was
// interrupted. A run therefore writes three kinds of note to files on the hosts, and keeps a copy in book.followUps:
//
//  1. recordChanges notes a change before it is made.
//  2. withdrawChanges cancels that note if nothing was changed after all.
//  3. recordCompletion notes that a follow-up has succeeded.
//
// A random token links the notes about one task's changes in one process.

// recordChanges writes one note for each host that the call will change. After an error, the changes must not be made.
func (r *run) recordChanges(ctx context.Context, n *node, c *call, changes []module.Change) error {
	followers := r.b.followUps.followers[n.task.Path]
	if len(followers) == 0 || n.neverChanges(c) {
		return nil
	}
	follower := followers[0].task.Path // only for the messages
	itemValue, listLength := r.b.listItem(n, c)
	for _, host := range hostsToNote(changes) {
		note := r.addChangeNote(n, c, host, itemValue, listLength)
		if err := r.writeNotes(ctx, host, note); errors.Is(err, errNoHostConnected) { // The task may be the one that powers hosts on.
			text := fmt.Sprintf("cannot record the pending follow-up task %s, so that task will not run if this run is interrupted: %v",
				follower, err)
			r.e.tell(ctx, n.task.Path, host, event.Warning{Text: text})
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
func (r *run) withdrawChanges(ctx context.Context, n *node, c *call, changes []module.Change) {
	hosts := hostsToNote(changes)
	slices.Sort(hosts)
	for _, host := range hosts {
		withdrawal, wasNoted := r.b.followUps.withdrawOwnNote(n, c, host)
		if !wasNoted {
			continue
		}
		if err := r.writeNotes(context.WithoutCancel(ctx), host, withdrawal); err != nil {
			text := "cannot record that nothing was changed, so a later apply may run the follow-up tasks: " + err.Error()
			r.e.tell(ctx, n.task.Path, host, event.Warning{Text: text})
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

// recordCompletion notes on a machine that a call has succeeded, and so has followed up all changes that came before.
func (r *run) recordCompletion(ctx context.Context, n *node, c *call, machine string) {
	if len(n.followedPaths()) == 0 {
		return
	}
	completions := r.addCompletionNotes(n, c)
	if len(completions) == 0 {
		return
	}
	if err := r.writeNotes(context.WithoutCancel(ctx), machine, completions...); err != nil {
		text := "cannot record that the task succeeded, so a later apply may repeat it: " + err.Error()
		r.e.tell(ctx, n.task.Path, c.host, event.Warning{Text: text})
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

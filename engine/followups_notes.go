package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/sourcegraph/conc/iter"
)

// followUpProbes returns the commands to prefetch for readFollowUpNotes. A runbook without follow-up tasks needs none.
func (b *book) followUpProbes() []command {
	if len(b.followUps.followers) == 0 {
		return nil
	}
	return []command{followup.Read}
}

// readFollowUpNotes loads a host's notes into b.followUps. Notes are files in which runs record the changes that need
// a follow-up task, and the follow-ups that have completed. See pendingFollowUps.
func (e *Engine) readFollowUpNotes(ctx context.Context, b *book, k *link) {
	d := b.followUps
	_, reads := k.conns()
	if len(d.followers) == 0 || reads == nil {
		return
	}
	r, err := reads.Run(ctx, followup.Read)
	if err = cmp.Or(err, r.Err(followup.Read)); err != nil {
		e.tell(ctx, "", k.host.Name, event.Warning{Text: "cannot read the list of pending follow-up tasks: " + err.Error()})
	}
	notes := b.renumberCalls(followup.Parse(r.Out()))
	for i, note := range notes {
		first := i == 0 || notes[i-1].Token != note.Token
		if first && note.By == "" && strings.HasPrefix(note.Step, b.rb.Name+"/") && b.byPath(note.Step) == nil {
			e.tell(ctx, "", k.host.Name, event.Warning{Text: fmt.Sprintf("%s made a change in run %s, and no task has that name "+
				"now, so its follow-up tasks will not run. To run them, restore the task's old name and apply once. Alternatively, do their work "+
				"manually, then remove %s.* from /var/lib/pxrun/owed or ~/.local/state/pxrun/owed", note.Step, note.Run, note.Token)})
		}
	}
	current, removed := b.renumberItems(followup.WithoutWithdrawn(notes))
	for _, note := range removed {
		e.tell(ctx, note.Step, k.host.Name, event.Warning{Text: fmt.Sprintf("item %q of %s made a change in run %s, and for_each no longer "+
			"has that item. If a follow-up task is still pending for that item, do its work manually", note.Item, note.Step, note.Run)})
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, note := range notes {
		d.tokensByHost[k.host.Name] = append(d.tokensByHost[k.host.Name], note.Token)
	}
	d.limitAllows = e.limitAllows
	d.outputsOfRun = e.cfg.OutputsOfRun
	for _, note := range current {
		switch {
		case note.Token == d.tokens[note.Step], d.completedNow[completionOf(note)]: // a host is read again after a checkpoint
			continue
		case note.By == "":
			d.earlier = append(d.earlier, note)
		default:
			d.completed[completionOf(note)] = true
			d.completions = append(d.completions, note)
			d.sequence = max(d.sequence, note.Sequence)
		}
		d.due = nil
	}
}

// isAfterHookPending reports whether another process has changed a host, and has not run the task's after hook there.
func (t *target) isAfterHookPending(asked *call, host string) bool {
	return slices.ContainsFunc(t.b.pendingChanges(t.n, asked.host, asked.item), func(change followup.Note) bool {
		return change.Step == t.n.task.Path && change.At == host
	})
}

// recordChanges notes on the hosts that changes need follow-ups. If the hosts refuse that note, the changes are not made.
func (r *run) recordChanges(ctx context.Context, n *node, asked *call, changes []module.Change) error {
	d, path := r.b.followUps, n.task.Path
	if len(d.followers[path]) == 0 || n.neverChanges(asked) {
		return nil
	}
	var noted []string
	value, length := r.b.listItem(n, asked)
	for _, c := range acts(changes) {
		if slices.Contains(noted, c.Host) {
			continue
		}
		noted = append(noted, c.Host)
		d.mu.Lock()
		d.tokens[path] = cmp.Or(d.tokens[path], rand.Text())
		change := followup.Note{
			Token: d.tokens[path], Step: path, Run: r.e.cfg.RunID, Host: n.hostKey(asked.host), Item: asked.item,
			At: c.Host, Limit: r.e.cfg.Limit, Digest: itemDigest(d.tokens[path], value), Length: length,
		}
		change.Arguments = r.b.argumentsInCall(n, change)
		change.LoopItem = itemDigest(change.Token, asked.loopItem)
		d.own = append(d.own, change)
		d.mu.Unlock()
		follower := d.followers[path][0].task.Path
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
	d := r.b.followUps
	for _, host := range slices.Compact(slices.Sorted(slices.Values(lists.Map(acts(changes), hostOf)))) {
		d.mu.Lock()
		i := slices.IndexFunc(d.own, func(change followup.Note) bool {
			return change.Step == n.task.Path && change.Host == n.hostKey(asked.host) && change.Item == asked.item && change.At == host
		})
		if i < 0 {
			d.mu.Unlock()
			continue
		}
		withdrawal := d.own[i].Withdrawal()
		d.own = slices.Delete(d.own, i, i+1)
		d.completions = append(d.completions, withdrawal)
		d.mu.Unlock()
		if err := r.writeNotes(context.WithoutCancel(ctx), host, withdrawal); err != nil {
			text := "cannot record that nothing was changed, so a later apply may run the follow-up tasks: " + err.Error()
			r.e.tell(ctx, n.task.Path, host, event.Warning{Text: text})
		}
	}
}

func hostOf(c module.Change) string { return c.Host }

// recordCompletion notes that a task has succeeded for a host and item, and so has followed up all changes that came before.
func (r *run) recordCompletion(ctx context.Context, n *node, asked *call, at string) {
	d := r.b.followUps
	if len(n.followedPaths()) == 0 {
		return
	}
	var completions []followup.Note
	value, length := r.b.listItem(n, asked)
	d.mu.Lock()
	for _, change := range slices.Concat(d.earlier, d.own) {
		p := change.Completion(n.task.Path, n.hostKey(asked.host), asked.item)
		if slices.Contains(n.followedPaths(), change.Step) && !d.completedNow[completionOf(p)] {
			d.completed[completionOf(p)] = true
			d.completedNow[completionOf(p)] = true
			p.Sequence = d.sequence + 1
			p.Digest = itemDigest(p.Token, value)
			p.Length = length
			p.LoopItem = itemDigest(p.Token, asked.loopItem)
			completions = append(completions, p)
		}
	}
	d.mu.Unlock()
	if len(completions) == 0 {
		return
	}
	if err := r.writeNotes(context.WithoutCancel(ctx), at, completions...); err != nil {
		text := "cannot record that the task succeeded, so a later apply may repeat it: " + err.Error()
		r.e.tell(ctx, n.task.Path, asked.host, event.Warning{Text: text})
	}
}

// recordFinishedFollowUps notes, for the changes that stay pending, which follow-ups have no work left on a host. A skipped
// task writes no completion, so the next run could not otherwise distinguish it from a task that was never reached.
func (r *run) recordFinishedFollowUps(ctx context.Context, completedTokens []string) {
	d := r.b.followUps
	byToken := map[string][]followup.Note{}
	for _, change := range slices.Concat(d.earlier, d.own) {
		if !slices.Contains(completedTokens, change.Token) {
			byToken[change.Token] = append(byToken[change.Token], change)
		}
	}
	if len(byToken) == 0 {
		return
	}
	iter.Iterator[string]{MaxGoroutines: r.e.cfg.Parallelism}.ForEach(slices.Sorted(maps.Keys(r.b.byName)), func(host *string) {
		var notes []followup.Note
		for _, token := range slices.Sorted(maps.Keys(byToken)) {
			notes = append(notes, r.finishedFollowUps(byToken[token], *host)...)
		}
		if len(notes) == 0 {
			return
		}
		if _, err := r.runIfConnected(ctx, *host, followup.Write(notes...)); err != nil {
			r.e.tell(ctx, "", *host, event.Warning{Text: "cannot record the finished follow-up tasks, so a later apply may repeat them: " + err.Error()})
		}
	})
}

// finishedFollowUps returns the notes of recordFinishedFollowUps for the changes of one token, and one host.
func (r *run) finishedFollowUps(changes []followup.Note, host string) (notes []followup.Note) {
	first := changes[0]
	source := r.b.byPath(first.Step)
	wasHidden := func(change followup.Note) bool { // a failure or --limit hid the change from the follow-up's condition
		succeeded := r.hasSucceededOn(source, change.Host) || r.hasSucceeded(source)
		return !succeeded || !change.Within(r.e.cfg.Limit)
	}
	if source == nil || source.left != "" || source.narrowed {
		return nil
	}
	for _, n := range r.b.followUps.followers[first.Step] {
		relevant := lists.Filter(changes, func(change followup.Note) bool { return n.seesChange(source, change, host) })
		ranWhole := n.left == "" && !n.narrowed && n.includes(host)
		if n == source || !ranWhole || slices.ContainsFunc(relevant, wasHidden) {
			continue
		}
		finished := r.hasSucceededOn(n, host)
		if n.runsForAllHosts() {
			finished = r.hasSucceeded(n)
		}
		if finished || r.blockIgnoredFailure(n, host) {
			note := first.Finish(n.task.Path, n.followUpHost(host))
			note.Sequence = r.b.followUps.sequence + 1
			notes = append(notes, note)
		}
	}
	return notes
}

// blockIgnoredFailure reports whether a block has made its changes despite an ignored failure of n. Such a failure must not
// make every later apply repeat the block.
func (r *run) blockIgnoredFailure(n *node, host string) bool {
	if o := r.records[n.index].outcomeOf(host); o == nil || o.handled != event.Ignored {
		return false
	}
	return slices.ContainsFunc(r.b.nodes, func(other *node) bool {
		o := r.records[other.index].outcomeOf(host)
		return o != nil && o.status == event.Changed && n.runsTogetherWith(other)
	})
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

// clearFollowUpNotes removes the notes of changes whose follow-ups are complete.
func (r *run) clearFollowUpNotes(ctx context.Context) {
	tokens, tokensByHost := r.completedTokens(), r.b.followUps.tokensByHost
	r.recordFinishedFollowUps(ctx, tokens)
	hosts := slices.DeleteFunc(slices.Sorted(maps.Keys(tokensByHost)), func(host string) bool {
		return !slices.ContainsFunc(tokensByHost[host], func(token string) bool { return slices.Contains(tokens, token) })
	})
	for _, ending := range []string{followup.ChangesSuffix, followup.CompletionsSuffix} {
		_, err := iter.Mapper[string, bool]{MaxGoroutines: r.e.cfg.Parallelism}.MapErr(hosts, func(host *string) (bool, error) {
			asked, err := r.runIfConnected(ctx, *host, followup.Remove(ending, tokens))
			if !asked {
				err = fmt.Errorf("%s is not connected", *host)
			}
			return asked, err
		})
		if err != nil {
			r.e.tell(ctx, "", "", event.Warning{Text: "cannot remove the records of completed follow-up tasks (the next apply tries again): " + err.Error()})
			return
		}
	}
}

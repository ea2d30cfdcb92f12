package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A follow-up task (a handler) runs after another task's change, such as a restart after a new config file. Runs leave notes
// on the hosts: one for each such change, and a completion for each follow-up that has run. A token links the two. From
// those notes, findDueFollowUps works out what earlier runs have left undone.
//
// A follow-up is pending on a host if it has work left there. It is repeated if it is complete, but a pending follow-up
// needs it. It is due if it is either. The host "" stands for all hosts.
//
// There are two kinds of completion. If Note.Finished is empty, the follow-up has run for one item. Otherwise it had no
// work left on the host when a run ended, possibly because it was skipped. Later processes use a higher Note.Sequence.

// dueFollowUps lists the follow-up tasks that are due. It depends only on the runbook and on the notes of other processes,
// so the plan and the run reach the same decisions.
type dueFollowUps struct {
	b           *book
	changes     []followup.Note
	completions map[followUpOn][]followup.Note
	// hosts are those on which each follow-up may run.
	hosts map[*node][]string
	// pending follow-ups have work left. Repeated ones run, even if they are complete, because a pending one needs them.
	pending, repeated map[followUpOn]bool
}

// followUpOn is a follow-up on one host: see followUpHost.
type followUpOn struct {
	n    *node
	host string
}

func (b *book) dueFollowUps() *dueFollowUps {
	d := b.followUps
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.due == nil {
		d.due = b.findDueFollowUps(d.earlier, d.completions)
	}
	return d.due
}

func (b *book) findDueFollowUps(changes, completions []followup.Note) *dueFollowUps {
	d := &dueFollowUps{
		b: b, changes: changes, completions: map[followUpOn][]followup.Note{}, hosts: map[*node][]string{},
		pending: map[followUpOn]bool{}, repeated: map[followUpOn]bool{},
	}
	for _, note := range completions {
		key := followUpOn{b.byPath(cmp.Or(note.Finished, note.By)), note.Host}
		d.completions[key] = append(d.completions[key], note)
	}
	// The order matters: whether a follow-up is pending depends on the follow-ups before it.
	for _, n := range b.nodes {
		if len(d.changesFor(n, "")) == 0 {
			continue
		}
		d.markPendingHosts(n)
	}
	expanded := map[followUpOn]bool{}
	for f := range d.pending {
		d.markDependenciesRepeated(f, true, expanded)
	}
	return d
}

// markPendingHosts records the hosts on which a follow-up may run, and on which of them it is pending.
func (d *dueFollowUps) markPendingHosts(n *node) {
	s := d.assumedScope(n)
	d.hosts[n] = lists.Filter(d.b.possibleHosts(n, s), func(host string) bool { return len(d.changesFor(n, host)) > 0 })
	if n.runsForAllHosts() {
		d.hosts[n] = []string{""}
	}
	for _, host := range d.hosts[n] {
		selected := n.left == "" && (host == "" || d.b.followUps.limitAllows(host))
		if f := (followUpOn{n, host}); selected && d.hasWorkLeft(f, s) {
			d.pending[f] = true
		}
	}
}

// changesFor lists the earlier changes of the tasks that n follows up.
func (d *dueFollowUps) changesFor(n *node, host string) []followup.Note {
	return lists.Filter(d.changes, func(change followup.Note) bool {
		if !slices.Contains(n.task.Follows, change.Step) {
			return false
		}
		source := d.b.byPath(change.Step)
		return source != nil && n.seesChange(source, change, host)
	})
}

// hasWorkLeft reports whether a follow-up has an item that is not complete, and whose condition may hold.
func (d *dueFollowUps) hasWorkLeft(f followUpOn, s Scope) bool {
	changes := d.changesFor(f.n, f.host)
	if slices.ContainsFunc(changes, func(change followup.Note) bool { return f.n.isBuiltInAfter(d.b.byPath(change.Step)) }) {
		d.repeated[f] = true // A built-in runbook runs whole, so its completed tasks run again too.
		return true
	}
	blockHasRerun := d.hasBlockRerunSince(f)
	if !blockHasRerun && d.hasFinished(f, changes) && !d.usesPending(f) {
		return false
	}
	if f.n.place.RescueOf() != nil && slices.ContainsFunc(d.b.nodes[:f.n.index], d.isBodyOf(f.n)) {
		return false // a rescue task is due only when the body of its block is due
	}
	s = d.scopeOn(f, s)
	s.Results = d.resultsOfChanged(s.Results, changes, f.host)
	items, known := d.b.evaluateDeclaredItems(f.n, s)
	return !known || slices.ContainsFunc(items, func(item *Item) bool {
		s.Item = item
		holds, unknown, problems := d.b.followUps.declared[f.n].evaluateWhen(s)
		mayHold := holds || unknown != nil || problems.HasErrors()
		return mayHold && (blockHasRerun || len(d.notCompleted(f, item)) > 0)
	})
}

// isBodyOf returns a test for the tasks that have a change to follow up, and after which the rescue task cleans up.
func (d *dueFollowUps) isBodyOf(rescue *node) func(*node) bool {
	return func(earlier *node) bool { return len(d.hosts[earlier]) > 0 && rescue.cleansUpAfter(earlier) }
}

// hasFinished reports whether earlier runs have recorded, for each of the changes, that the follow-up has no work left.
func (d *dueFollowUps) hasFinished(f followUpOn, changes []followup.Note) bool {
	return !slices.ContainsFunc(changes, func(change followup.Note) bool {
		return !slices.ContainsFunc(d.completions[f], func(note followup.Note) bool { return note.Finished != "" && note.Token == change.Token })
	})
}

// usesPending reports whether a follow-up uses the result of a pending one, whose failure may be why it was skipped.
func (d *dueFollowUps) usesPending(f followUpOn) bool {
	for other := range d.pending {
		if hostsOverlap(f.host, other.host) && slices.Contains(d.b.usersOf(other.n), f.n) {
			return true
		}
	}
	return false
}

// hasBlockRerunSince reports whether an earlier task of a follow-up's block has run again since the follow-up last ended.
func (d *dueFollowUps) hasBlockRerunSince(f followUpOn) bool {
	last := 0
	for _, note := range slices.Concat(d.completions[f], d.completions[followUpOn{f.n, ""}]) {
		last = max(last, note.Sequence)
	}
	isLater := func(note followup.Note) bool { return note.Finished == "" && note.Sequence > last }
	for _, earlier := range d.b.nodes[:f.n.index] {
		for _, host := range d.hosts[earlier] {
			ranAgain := hostsOverlap(host, f.host) && slices.ContainsFunc(d.completions[followUpOn{earlier, host}], isLater)
			if ranAgain && f.n.runsTogetherWith(earlier) && !d.b.onlyReads(earlier) {
				return true
			}
		}
	}
	return false
}

// notCompleted lists the changes for which an item of a follow-up has no completion.
func (d *dueFollowUps) notCompleted(f followUpOn, item *Item) []followup.Note {
	return lists.Filter(d.changesFor(f.n, f.host), func(change followup.Note) bool {
		return !slices.ContainsFunc(d.completions[followUpOn{f.n, f.n.hostKey(f.host)}], func(note followup.Note) bool {
			return note.Finished == "" && note.Token == change.Token && coversItem(note, item)
		})
	})
}

// isDue reports whether a follow-up is pending or repeated on a host; for "", on any host.
func (d *dueFollowUps) isDue(n *node, host string) bool {
	return slices.ContainsFunc(d.hosts[n], func(own string) bool {
		return hostsOverlap(own, host) && (d.pending[followUpOn{n, own}] || d.repeated[followUpOn{n, own}])
	})
}

// visibleChanges lists the changes that the expressions of a host see: those of which any follow-up is due there.
func (d *dueFollowUps) visibleChanges(n *node, host string) []followup.Note {
	return lists.Filter(d.changesFor(n, host), func(change followup.Note) bool {
		return slices.ContainsFunc(d.b.followUps.followers[change.Step], func(other *node) bool { return d.isDue(other, n.followUpHost(host)) })
	})
}

// changesToFollowUp lists the changes for which an item of a follow-up has to run on a host.
func (d *dueFollowUps) changesToFollowUp(n *node, host string, item *Item) []followup.Note {
	switch f := (followUpOn{n, n.followUpHost(host)}); {
	case d.repeated[f]:
		return d.changesFor(n, host)
	case d.pending[f]:
		return d.notCompleted(f, item)
	}
	return nil
}

// changesForHostSelection lists the changes with which the hosts of a follow-up are chosen. It omits the changes of hosts that have
// finished, unless a host on which the follow-up is due would then not be chosen.
func (d *dueFollowUps) changesForHostSelection(n *node) []followup.Note {
	all := d.changesFor(n, "")
	unfinished := lists.Filter(all, func(change followup.Note) bool { return d.isDue(n, change.Host) })
	for _, host := range d.hosts[n] {
		hasOwn := slices.ContainsFunc(unfinished, func(change followup.Note) bool { return change.Host == host })
		if !hasOwn && d.isDue(n, host) {
			return all
		}
	}
	return unfinished
}

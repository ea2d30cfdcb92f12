package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A follow-up task (a handler) runs after another task's change, such as a restart after a new config file. Runs leave notes
// on the hosts: one for each such change, and a completion for each follow-up that has run. From those notes,
// findDueFollowUps works out in two steps what earlier runs have left undone:
//
//  1. A follow-up is pending on a host if it has work left there.
//  2. A follow-up is repeated, even if it is complete, when a pending one needs it. In a block of "stop, convert, start", a
//     pending conversion needs the stop again.
//
// A follow-up is due if it is pending or repeated.

// onAllHosts takes the place of a host's name for a task that runs once for all hosts. In a query, it matches any host.
const onAllHosts = ""

// dueFollowUps lists the follow-up tasks that are due. It depends only on the runbook and on the notes of other processes,
// so the plan and the run reach the same decisions.
type dueFollowUps struct {
	book        *book
	changes     []followup.Note
	completions map[followUpOn][]followup.Note
	// hostsByTask are those on which each follow-up may run.
	hostsByTask map[*node][]string
	// pending follow-ups have work left. Repeated ones run, even if they are complete, because a pending one needs them.
	pending, repeated map[followUpOn]bool
}

// followUpOn is a follow-up task on one host, or onAllHosts. node.followUpHost says which of the two applies.
type followUpOn struct {
	node *node
	host string
}

// dueFollowUps caches the result of findDueFollowUps.
func (b *book) dueFollowUps() *dueFollowUps {
	followUps := b.followUps
	followUps.mu.Lock()
	defer followUps.mu.Unlock()
	if followUps.due == nil {
		followUps.due = b.findDueFollowUps(followUps.earlierChanges, followUps.completions)
	}
	return followUps.due
}

func (b *book) findDueFollowUps(changes, completions []followup.Note) *dueFollowUps {
	d := &dueFollowUps{
		book: b, changes: changes, completions: map[followUpOn][]followup.Note{}, hostsByTask: map[*node][]string{},
		pending: map[followUpOn]bool{}, repeated: map[followUpOn]bool{},
	}
	for _, note := range completions {
		followUpPath := cmp.Or(note.FinishedTask, note.FollowUp) // The field depends on the kind of completion.
		key := followUpOn{b.byPath(followUpPath), note.Host}
		d.completions[key] = append(d.completions[key], note)
	}
	// The order matters: whether a follow-up is pending depends on the follow-ups before it.
	for _, n := range b.nodes {
		if d.hasChangesFor(n) {
			d.markPendingHosts(n)
		}
	}
	d.markRepeated()
	return d
}

// isDue reports whether a follow-up is pending or repeated on a host.
func (d *dueFollowUps) isDue(n *node, host string) bool {
	return slices.ContainsFunc(d.hostsByTask[n], func(own string) bool {
		return hostsOverlap(own, host) && (d.pending[followUpOn{n, own}] || d.repeated[followUpOn{n, own}])
	})
}

func (d *dueFollowUps) hasChangesFor(n *node) bool { return len(d.changesFor(n, onAllHosts)) > 0 }

// changesFor lists the noted changes that trigger the follow-up n on a host. Each function below returns a part of this list.
func (d *dueFollowUps) changesFor(n *node, host string) []followup.Note {
	return lists.Filter(d.changes, func(change followup.Note) bool {
		if !slices.Contains(n.task.Follows, change.Step) {
			return false
		}
		source := d.book.byPath(change.Step)
		return source != nil && n.isConcernedByChange(source, change, host)
	})
}

// visibleChanges lists the noted changes that make task.NAME.changed true in the expressions of n on a host. A change stays
// visible until none of its follow-ups is due there, so that they all evaluate to the same values.
func (d *dueFollowUps) visibleChanges(n *node, host string) []followup.Note {
	isDueHere := func(follower *node) bool { return d.isDue(follower, n.followUpHost(host)) }
	return lists.Filter(d.changesFor(n, host), func(change followup.Note) bool {
		return slices.ContainsFunc(d.book.followUps.followers[change.Step], isDueHere)
	})
}

// changesToFollowUp lists the changes for which n itself has to run, for a host and for_each item.
func (d *dueFollowUps) changesToFollowUp(n *node, host string, item *Item) []followup.Note {
	switch f := (followUpOn{n, n.followUpHost(host)}); {
	case d.repeated[f]:
		return d.changesFor(n, host)
	case d.pending[f]:
		return d.notCompleted(f, item)
	}
	return nil
}

// changesForHostSelection lists the changes that n's hosts expression sees. If that expression means "the hosts on which conf
// has changed", the changes of hosts that have finished must be omitted, or they would be selected again. If it means "the load
// balancer, if conf has changed anywhere", n is due on a host without a change of its own. Then no change is omitted.
func (d *dueFollowUps) changesForHostSelection(n *node) []followup.Note {
	all := d.changesFor(n, onAllHosts)
	unfinished := lists.Filter(all, func(change followup.Note) bool { return d.isDue(n, change.Host) })
	for _, host := range d.hostsByTask[n] {
		hasOwn := slices.ContainsFunc(unfinished, func(change followup.Note) bool { return change.Host == host })
		if !hasOwn && d.isDue(n, host) {
			return all
		}
	}
	return unfinished
}

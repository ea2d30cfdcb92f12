package engine

import (
	"cmp"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A follow-up task (a handler in Ansible) runs only if another task, its source, has changed something: a restart follows a
// new config file. If a run stops between the two, the next run finds the file correct, and would never restart the service.
// To prevent that (ADR 80):
//
//  1. A run writes a note on the host before such a change, and another note, a completion, after the follow-up. A random
//     token links the notes of one source and process (followups_notes.go).
//  2. The next run reads the notes (followups_read.go), and works out which follow-ups are due (followups_due.go).
//  3. Their expressions see the noted change as if this run had made it (followups_expressions.go).
//  4. When all follow-ups of a change have succeeded, its notes are removed (followups_cleanup.go).
//
// This file has the state that those steps share. Task.Follows lists the paths of a task's sources.

// followUpState holds the follow-up tasks of a runbook, and the notes that this process has read or written.
type followUpState struct {
	// followers maps a task's path to the tasks that depend on its change. A task with an after hook follows itself.
	followers map[string][]*node
	// declared has each follow-up as the site declares it, with expressions that see no earlier change.
	declared map[*node]*Task

	mu sync.Mutex
	// earlierChanges were recorded by other processes, and ownChanges by this one.
	earlierChanges, ownChanges []followup.Note
	// completions has the completion notes that were read from the hosts, and this process's withdrawals. A withdrawal is a
	// completion that cancels the note of a change, because the source has failed without changing anything.
	completions []followup.Note
	// completed says whether any process has completed a follow-up, and completedByThisProcess whether this one has.
	completed, completedByThisProcess map[completionKey]bool
	// Each process numbers its completions higher than those before. lastSequence is the highest number of earlier processes.
	lastSequence int

	ownTokens    map[string]string            // The tokens of this process, by the path of the source.
	tokensByHost map[string][]string          // The tokens whose notes are stored on each host.
	limitAllows  func(host string) bool       // It reports whether --limit includes the host.
	outputsOfRun func(run, key string) []byte // It loads the stored outputs of an earlier run, and may be nil.
	due          *dueFollowUps                // nil until it is needed, and after more notes have been read
}

// completionKey records that a follow-up has handled a token's changes for one host and item. followUp is the task's path.
type completionKey struct{ token, followUp, host, item string }

func completionKeyOf(n followup.Note) completionKey {
	return completionKey{n.Token, n.FollowUp, n.Host, n.Item}
}

// linkFollowUps finds the follow-ups among the tasks (nodes) of a runbook, and prepares their expressions for step 3.
func (b *book) linkFollowUps() {
	b.followUps = &followUpState{
		followers: map[string][]*node{}, declared: map[*node]*Task{}, ownTokens: map[string]string{}, tokensByHost: map[string][]string{},
		completed: map[completionKey]bool{}, completedByThisProcess: map[completionKey]bool{},
	}
	for _, n := range b.nodes {
		for _, path := range n.followedPaths() {
			b.followUps.followers[path] = append(b.followUps.followers[path], n)
		}
		if n.hasFollowUpSources() {
			b.followUps.declared[n] = n.task
			n.task = b.asFollowUp(n)
		}
	}
}

// taskAsDeclared returns a task whose expressions see only this run's changes, even if it is a follow-up.
func (b *book) taskAsDeclared(n *node) *Task { return cmp.Or(b.followUps.declared[n], n.task) }

func (n *node) hasFollowUpSources() bool { return len(n.task.Follows) > 0 }

// followedPaths lists the sources of a task. An after hook counts as a follow-up whose source is its own task.
func (n *node) followedPaths() []string {
	if n.task.After != nil {
		return append(slices.Clip(n.task.Follows), n.task.Path)
	}
	return n.task.Follows
}

// hostKey returns the host name under which a task's notes and outputs are stored. It is onAllHosts for a cluster-wide or
// run_once task, which may run on a different host next time.
func (n *node) hostKey(subject string) string {
	if n.hasOneResultForAllHosts() {
		return onAllHosts
	}
	return subject
}

// pendingChanges returns the changes of earlier runs that a task has yet to follow up for a host and item. If host is
// "", as when the task's hosts are evaluated, each change is checked for the host on which it was made.
func (b *book) pendingChanges(n *node, host, item string) (pending []followup.Note) {
	followUps := b.followUps
	followUps.mu.Lock()
	defer followUps.mu.Unlock()
	for _, change := range followUps.earlierChanges {
		source := b.byPath(change.Step)
		subject := cmp.Or(host, change.Host)
		if source == nil || !n.isTriggeredBy(source, change, subject, item) {
			continue
		}
		isCompleted := followUps.completed[completionKey{change.Token, n.task.Path, n.hostKey(subject), item}]
		// If the follow-up is a whole built-in runbook, all of its tasks stay pending until all have succeeded.
		if !isCompleted || n.isInBuiltInFollowUpOf(source) {
			pending = append(pending, change)
		}
	}
	return pending
}

// isTriggeredBy reports whether a noted change of source concerns task n for a host and item.
func (n *node) isTriggeredBy(source *node, change followup.Note, host, item string) bool {
	if !slices.Contains(n.followedPaths(), change.Step) {
		return false
	}
	onThisHost := change.Host == onAllHosts || change.Host == host
	if isAfterHook := source == n; isAfterHook {
		return onThisHost && change.Item == item
	}
	if n.sharesRollingBlockWith(source) { // Within a rolling block, each host follows up only its own change.
		return onThisHost
	}
	return true // An expression can test the result of any host.
}

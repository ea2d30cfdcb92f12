package engine

import (
	"errors"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A block groups tasks as in Ansible: its rescue section runs if the body fails, and its always section runs in either
// case. This file has the code for blocks and ignored failures that plans, runs and resumes share. See ADR 130.
//
// The engine flattens a runbook into a list (book) of tasks (nodes). Each node remembers the blocks around it (nesting).
// From that position and the failures so far (blockFailures), package flow decides whether the task runs on a host.

// Block turns the steps of a Parallel into a sequence: the body, then the rescue section, then the always section.
type Block struct {
	Name string
	// Rescue and Always count the steps of those sections.
	Rescue, Always int
}

// sectionOf is the section of a block's step.
func (s *Parallel) sectionOf(step int) flow.Section {
	switch left := len(s.Steps) - step; {
	case left <= s.Block.Always:
		return flow.Always
	case left <= s.Block.Always+s.Block.Rescue:
		return flow.Rescue
	}
	return flow.Body
}

func (s *Parallel) hasSections() bool { return s.Block != nil && s.Block.Rescue+s.Block.Always > 0 }

// nesting is the position of a task within parallel steps and within blocks that have a rescue or always section.
type nesting struct {
	// enclosing lists all blocks around the task, outermost first. place omits the blocks outside the task's rolling block
	// or built-in runbook, because rolling blocks and built-in runbooks handle failures themselves.
	enclosing, place flow.Place
	// branches has the index of the task's branch in each Parallel around it.
	branches map[*Parallel]int
}

// flattenParallel adds the tasks of a Parallel to the book, and records the section or branch of each task.
func (b *book) flattenParallel(s *Parallel, rolling *Rolling) {
	if s.hasSections() {
		if b.sections == nil {
			b.sections = map[*Parallel]*flow.Block{}
		}
		b.sections[s] = &flow.Block{Name: s.Block.Name}
	}
	for i := range s.Steps {
		first := len(b.nodes)
		b.flatten(s.Steps[i:i+1], rolling)
		for _, n := range b.nodes[first:] {
			switch {
			case s.hasSections():
				n.addEnclosingBlock(flow.Frame{Block: b.sections[s], Section: s.sectionOf(i)}, rolling)
			case s.Block != nil: // A block without rescue or always is a plain sequence.
			case n.branches == nil:
				n.branches = map[*Parallel]int{s: i}
			default:
				n.branches[s] = i
			}
		}
	}
}

// addEnclosingBlock records a block around the task. rolling is the rolling block around that block, or nil.
func (n *node) addEnclosingBlock(outer flow.Frame, rolling *Rolling) {
	n.enclosing = slices.Insert(n.enclosing, 0, outer)
	inNestedRolling := n.block != rolling
	inBuiltInRunbook := rolling == nil && n.task.Procedure != ""
	if !inNestedRolling && !inBuiltInRunbook {
		n.place = slices.Insert(n.place, 0, outer)
	}
}

// markRescuingBlocks marks the blocks that have at least one rescue task which is not excluded by tags.
func (b *book) markRescuingBlocks() {
	for _, n := range b.nodes {
		for _, frame := range n.place {
			if frame.Section == flow.Rescue && n.left == "" {
				frame.Block.Rescues = true
			}
		}
	}
}

// comesAfter reports whether a task starts only when an earlier one has ended on its host.
func (n *node) comesAfter(earlier *node) bool {
	for parallel, branch := range n.branches {
		if theirs, inside := earlier.branches[parallel]; inside && theirs != branch {
			return false
		}
	}
	return earlier.index < n.index
}

// cleansUpAfter reports whether a task is in the rescue or always section of a block around an earlier task.
func (n *node) cleansUpAfter(earlier *node) bool {
	_, follows := n.enclosing.After(earlier.enclosing)
	return follows
}

// handledStatus returns event.Ignored or event.Rescued if the runbook handles failures of the task, and otherwise "".
func (n *node) handledStatus() event.Status {
	switch {
	case n.task.OnFailure == Ignore:
		return event.Ignored
	case n.place.Rescuer() != nil:
		return event.Rescued
	}
	return ""
}

// isInBlockOrIgnored reports whether the task is in a block or ignores failures. A resume may replay the failure of
// such a task: see blocks_resume.go.
func (n *node) isInBlockOrIgnored() bool { return len(n.place) > 0 || n.task.OnFailure == Ignore }

// safeguardError wraps an error from a safety check outside the task, such as the watch for incidents. A runbook
// cannot ignore or rescue it.
type safeguardError struct{ error }

func (e safeguardError) Unwrap() error { return e.error }

// handlesError reports whether the runbook ignores or rescues this error of the task.
func (n *node) handlesError(err error) bool {
	if replayed, ok := errors.AsType[*replayedError](err); ok && replayed.unhandled {
		return false
	}
	if n.handledStatus() == "" || !isFailure(statusOf(err)) {
		return false
	}
	// These errors concern the connection or the safety of the run, so a runbook cannot handle them.
	for _, kind := range []any{
		new(*transport.UnreachableError), new(*transport.LostError), new(*StaleError), new(*LockedError), new(*PanicError), new(safeguardError),
	} {
		if errors.As(err, kind) {
			return false
		}
	}
	refusedBySafetyCheck := len(n.task.Gates) > 0 && isRefusal(err)
	return !refusedBySafetyCheck
}

// blockFailure is a failure of a task in a block.
type blockFailure struct {
	n       *node
	host    string
	status  event.Status
	rescued bool
}

// blockFailures are the failures so far, by their outermost block.
type blockFailures struct {
	mu  sync.Mutex
	all map[*flow.Block][]blockFailure
}

func (l *blockFailures) add(f blockFailure) {
	block := f.n.place.Outermost()
	if block == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[*flow.Block][]blockFailure{}
	}
	l.all[block] = append(l.all[block], f)
}

func (l *blockFailures) failuresIn(block *flow.Block) []blockFailure {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.all[block])
}

// failuresBefore lists the earlier failures that determine whether task n runs on a host. For a cluster-wide task, a
// failure on any of its hosts counts.
func (l *blockFailures) failuresBefore(n *node, host string) (found []flow.Failure) {
	if len(n.place) == 0 {
		return nil
	}
	for _, f := range l.failuresIn(n.place.Outermost()) {
		concerns := f.host == host || (n.whole() && n.includes(f.host))
		if !concerns || !n.comesAfter(f.n) {
			continue
		}
		one := flow.Failure{Place: f.n.place}
		if f.rescued {
			one.Rescuer = f.n.place.Rescuer()
		}
		found = append(found, one)
	}
	return found
}

func (l *blockFailures) decide(n *node, host string) flow.Verdict {
	return flow.Decide(n.place, l.failuresBefore(n, host))
}

// runInParallel reports whether two tasks are in different branches of a parallel block.
func runInParallel(steps []Step, a, b *Task) bool {
	holdsBoth := func(s Step) bool {
		tasks := (&Runbook{Steps: []Step{s}}).Tasks()
		return slices.Contains(tasks, a) && slices.Contains(tasks, b)
	}
	if i := slices.IndexFunc(steps, holdsBoth); i >= 0 {
		switch s := steps[i].(type) {
		case *Rolling:
			return runInParallel(slices.Concat(s.Steps, s.Between), a, b)
		case *Parallel:
			return (s.Block == nil && !slices.ContainsFunc(s.Steps, holdsBoth)) || runInParallel(s.Steps, a, b)
		}
	}
	return false
}

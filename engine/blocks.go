package engine

import (
	"errors"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/internal/flow"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A block groups tasks like try, catch and finally: its rescue section runs if its body fails, and its always section runs in
// either case (ADR 130). A rolling block is something else: it takes the hosts through its tasks one after the other.
//
// The engine flattens the tree of a runbook's steps into a list (book) of tasks. This file records where each task
// stood in the tree, and answers questions about that position. In the tree, one type serves three purposes:
//
//   - A Parallel without a Block has branches that run at the same time.
//   - A Parallel whose Block has only a body is a plain sequence, and leaves no trace in the position.
//   - A Parallel whose Block has a rescue or always section "has sections". Below, "block" means this kind.
//
// Each host takes its own path through the sections. Package flow has those rules, which apply to real failures in a run and to
// predicted ones in a plan.

// Block turns the steps of a Parallel into a sequence: the body, then the rescue section, then the always section.
type Block struct {
	Name string
	// Rescue and Always count the steps of those sections.
	Rescue, Always int
}

func (s *Parallel) hasSections() bool { return s.Block != nil && s.Block.Rescue+s.Block.Always > 0 }

// sectionOf returns the section of the step with the given index.
func (s *Parallel) sectionOf(step int) flow.Section {
	firstAlways := len(s.Steps) - s.Block.Always
	firstRescue := firstAlways - s.Block.Rescue
	switch {
	case step >= firstAlways:
		return flow.Always
	case step >= firstRescue:
		return flow.Rescue
	}
	return flow.Body
}

// nesting is the position of a task in the tree of steps. It is embedded in node.
//
// In "block A { rolling { block B { task } } }", enclosingBlocks is [A, B] and handlingBlocks is [B].
// A failure that leaves B goes to the rolling block, which handles failures itself, so A cannot rescue it. The same holds for a
// built-in runbook.
type nesting struct {
	// enclosingBlocks lists all blocks around the task, outermost first, each with the section that contains the task.
	enclosingBlocks flow.Place
	// handlingBlocks is enclosingBlocks without the blocks outside the task's rolling block or built-in runbook.
	handlingBlocks flow.Place
	// branches has the index of the task's branch in each Parallel around it that has no Block.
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
	n.enclosingBlocks = slices.Insert(n.enclosingBlocks, 0, outer)
	inNestedRolling := n.block != rolling // n.block is the task's own rolling block.
	inBuiltInRunbook := rolling == nil && n.task.Procedure != ""
	if !inNestedRolling && !inBuiltInRunbook {
		n.handlingBlocks = slices.Insert(n.handlingBlocks, 0, outer)
	}
}

// markRescuingBlocks marks the blocks that have at least one rescue task which is not excluded by tags.
func (b *book) markRescuingBlocks() {
	for _, n := range b.nodes {
		for _, frame := range n.handlingBlocks {
			if frame.Section == flow.Rescue && n.isSelectedForRun() {
				frame.Block.Rescues = true
			}
		}
	}
}

// isSelectedForRun reports whether neither tags nor the user's selection leave the task out.
func (n *node) isSelectedForRun() bool { return n.left == "" }

// isInBlock reports whether a failure of the task goes to a block with a rescue or always section.
func (n *node) isInBlock() bool { return len(n.handlingBlocks) > 0 }

func (n *node) isInRollingBlock() bool { return n.block != nil }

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
	_, follows := n.enclosingBlocks.After(earlier.enclosingBlocks)
	return follows
}

// runInParallel reports whether two tasks are in different branches of a parallel step. It descends to the innermost
// step that contains both.
func runInParallel(steps []Step, a, b *Task) bool {
	switch s := stepContainingBoth(steps, a, b).(type) {
	case *Rolling:
		return runInParallel(slices.Concat(s.Steps, s.Between), a, b)
	case *Parallel:
		if isInnermost := stepContainingBoth(s.Steps, a, b) == nil; isInnermost {
			return s.Block == nil
		}
		return runInParallel(s.Steps, a, b)
	}
	return false
}

// stepContainingBoth returns the step that contains both tasks, or nil.
func stepContainingBoth(steps []Step, a, b *Task) Step {
	for _, s := range steps {
		tasks := (&Runbook{Steps: []Step{s}}).Tasks()
		if slices.Contains(tasks, a) && slices.Contains(tasks, b) {
			return s
		}
	}
	return nil
}

// nodesOf lists the tasks within a step.
func (b *book) nodesOf(step Step) []*node {
	return lists.Map((&Runbook{Steps: []Step{step}}).Tasks(), func(t *Task) *node { return b.byTask[t] })
}

// isInProcedureOfBlock reports whether the task is in a rolling block or built-in runbook that is itself within a block.
func (n *node) isInProcedureOfBlock() bool {
	return n.enclosingBlocks.Outermost() != n.handlingBlocks.Outermost()
}

// Tasks lists the tasks of the runbook in their order, also those inside of blocks.
func (rb *Runbook) Tasks() []*Task {
	return appendTasks(nil, rb.Steps)
}

// appendTasks has the order of book.flatten.
func appendTasks(tasks []*Task, steps []Step) []*Task {
	for _, s := range steps {
		switch s := s.(type) {
		case *Task:
			tasks = append(tasks, s)
		case *Parallel:
			tasks = appendTasks(tasks, s.Steps)
		case *Rolling:
			tasks = appendTasks(appendTasks(tasks, s.Steps), s.Between)
		}
	}
	return tasks
}

// blockFailures holds the failures so far, by the outermost block around the failed task.
type blockFailures struct {
	mu  sync.Mutex
	all map[*flow.Block][]blockFailure
}

// blockFailure is the failure of one task on one host.
type blockFailure struct {
	node    *node
	host    string
	status  event.Status
	rescued bool // a rescue section handles the failure
}

// add records a failure, unless its task is outside all blocks.
func (l *blockFailures) add(f blockFailure) {
	block := f.node.handlingBlocks.Outermost()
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

// decide says whether a task runs on a host, is bypassed after a failure, or is a rescue task with nothing to rescue.
func (l *blockFailures) decide(n *node, host string) flow.Verdict {
	return flow.Decide(n.handlingBlocks, l.failuresBefore(n, host))
}

// failuresBefore lists the earlier failures that determine whether task n runs on a host. For a cluster-wide task, a
// failure on any of its hosts counts.
func (l *blockFailures) failuresBefore(n *node, host string) (found []flow.Failure) {
	if !n.isInBlock() {
		return nil
	}
	for _, f := range l.failuresIn(n.handlingBlocks.Outermost()) {
		concernsHost := f.host == host || (n.isClusterWide() && n.includes(f.host))
		if concernsHost && n.comesAfter(f.node) {
			found = append(found, f.asFlowFailure())
		}
	}
	return found
}

func (l *blockFailures) failuresIn(block *flow.Block) []blockFailure {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.all[block])
}

// asFlowFailure says in which blocks the failure has happened, and which of them, if any, rescues it.
func (f blockFailure) asFlowFailure() flow.Failure {
	blocks := f.node.handlingBlocks
	if f.rescued {
		return flow.Failure{Place: blocks, Rescuer: blocks.Rescuer()}
	}
	return flow.Failure{Place: blocks}
}

// handledStatus returns event.Ignored or event.Rescued if the runbook handles failures of the task, and otherwise "".
func (n *node) handledStatus() event.Status {
	switch {
	case n.task.OnFailure == Ignore:
		return event.Ignored
	case n.handlingBlocks.Rescuer() != nil:
		return event.Rescued
	}
	return ""
}

// isInBlockOrIgnored reports whether the task is in a block or ignores failures. A resume may replay the failure of
// such a task: see blocks_resume.go.
func (n *node) isInBlockOrIgnored() bool { return n.isInBlock() || n.task.OnFailure == Ignore }

// safeguardError wraps an error from a safety check outside the task, such as the watch for incidents. A runbook
// cannot ignore or rescue it.
type safeguardError struct{ error }

func (e safeguardError) Unwrap() error { return e.error }

// handlesError reports whether the runbook ignores or rescues this error of the task.
func (n *node) handlesError(err error) bool {
	// A resume restores recorded failures. One that was not handled when it happened is not handled now.
	if replayed, ok := errors.AsType[*replayedError](err); ok && replayed.unhandled {
		return false
	}
	handlesFailures := n.handledStatus() != ""
	if !handlesFailures || !isFailure(statusOf(err)) {
		return false
	}
	refusedBySafetyCheck := len(n.task.Gates) > 0 && isRefusal(err)
	return !concernsConnectionOrSafety(err) && !refusedBySafetyCheck
}

// concernsConnectionOrSafety reports whether an error is of a kind that no runbook may ignore or rescue.
func concernsConnectionOrSafety(err error) bool {
	return errors.As(err, new(*transport.UnreachableError)) ||
		errors.As(err, new(*transport.LostError)) ||
		errors.As(err, new(*StaleError)) ||
		errors.As(err, new(*LockedError)) ||
		errors.As(err, new(*PanicError)) ||
		errors.As(err, new(safeguardError))
}

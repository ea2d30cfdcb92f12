package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// The output of a finished task is lost to a resume if it was secret, or is stored on another controller. There are three
// cases. If no unfinished task needs the output (needsOutput), the task stays finished. Otherwise the task runs again, with
// a warning (noteLostOutput). If a new output would be unsafe, one of the check functions in this file refuses the resume.
//
// A call is a task (node) evaluated for one host and item. The users of a task are the later tasks that refer to its result.
// A read is a read-only command, and its answer is its output.

// needsOutput reports whether an unfinished task may use the output of task n on a host.
func (w *pastWork) needsOutput(n *node, host string) bool {
	return n.outputsUsed() && slices.ContainsFunc(w.b.usersOf(n), func(user *node) bool {
		if user.left != "" { // It is excluded, for example by --tags.
			return false
		}
		hosts, unknown, _ := w.e.hostsOf(w.b, user, Scope{})
		_, itemsKnown := user.inventoryItems(w.b.host(host))
		isUnpredictable := !itemsKnown || unknown != nil
		if isUnpredictable || w.b.repeatsOnResume(user) || w.Temporary[user.task.Path] {
			return true
		}
		if perHost := n.hostKey(host) != "" && user.hostKey(host) != ""; perHost && slices.Contains(hosts, host) {
			hosts = []string{host} // Each host uses only its own output.
		}
		return slices.ContainsFunc(hosts, func(h string) bool {
			_, t := w.taskOn(user, h)
			return !t.IsDone() || w.needsOutput(user, h)
		})
	})
}

// lacksUnneededOutput reports whether the output of a finished call is lost, and only finished tasks use it.
func (w *pastWork) lacksUnneededOutput(pc pastCall) bool {
	return pc.node.outputsUsed() && w.itemResult(pc.node, pc.host, pc.call, pc.recorded).Outputs == cty.NilVal && !w.needsOutput(pc.node, pc.host)
}

// usesLostOutput reports whether a task uses an output that had to be made again.
func (w *pastWork) usesLostOutput(n *node) bool {
	return slices.ContainsFunc(n.task.refers(nil), func(r Ref) bool {
		_, lost := w.lost.Load(r.Path)
		return lost
	})
}

// resultWithoutOutput is the result of a completed task that cannot be evaluated, because it uses an output that was
// lost and that no remaining task needs.
func (w *pastWork) resultWithoutOutput(n *node, c *call) (_ HostResult, applies bool) {
	if !c.problems.HasErrors() {
		return HostResult{}, false
	}
	host, t := w.taskOn(n, c.host)
	isUnneeded := func(r Ref) bool {
		_, is := w.unneeded.Load(r.Path)
		return is
	}
	if !t.IsDone() || !slices.ContainsFunc(n.task.refers(nil), isUnneeded) {
		return HostResult{}, false
	}
	w.unneeded.Store(n.task.Path, true) // The users of this task cannot be evaluated either.
	return w.itemResult(n, host, c, t), true
}

// getsNewOutput reports whether a block uses the output of an earlier task that runs again, so that no host is finished.
func (w *pastWork) getsNewOutput(block *Rolling) bool {
	isNew := func(r Ref) bool {
		_, lost := w.lost.Load(r.Path)
		return lost && w.b.byPath(r.Path).block != block
	}
	return w != nil && slices.ContainsFunc(w.b.nodes, func(n *node) bool {
		return n.block == block && slices.ContainsFunc(n.task.refers(nil), isNew)
	})
}

// checkGuardedUsers refuses to regenerate a lost output that a command with creates or unless has already used. That
// command would not run with the new value, so a database and its client could end up with different passwords.
func (w *pastWork) checkGuardedUsers(n *node, c *call, f traits.Footprint) error {
	regeneratesOutput := f.OutputsOfChange && f.Reads == traits.Nothing // a command without creates or unless
	if !regeneratesOutput {
		return nil
	}
	for _, user := range w.b.usersOf(n) {
		for _, host := range w.hostsOf[user.task.Path] {
			_, t := w.taskOn(user, host)
			concerned := host == c.host || n.once()
			if !concerned || len(t.Made) == 0 || w.b.host(host) == nil {
				continue
			}
			args, _ := user.argumentsOf(Scope{Host: w.b.host(host)})
			own := footprintOf(args)
			if isGuardedCommand := own.OutputsOfChange && own.Reads != traits.Nothing; isGuardedCommand {
				return &module.Refusal{
					Host: c.host, Gate: "resume task " + n.task.Name,
					Saw: "the task's output is needed but was not saved. Task " + user.task.Name + " has already used the output. " +
						"That task has a condition, so it may not run again with a new output",
					Want: "the same output value for all tasks",
					Fix:  "resume on the machine that started the run. Alternatively, revert the work of the task that used the output, then start a new run",
				}
			}
		}
	}
	return nil
}

func (w *pastWork) noteLostOutput(n *node, host string) {
	w.lost.Store(n.task.Path, true)
	if !n.warned(host + "\nlost") {
		w.e.tell(context.Background(), n.task.Path, host, event.Warning{Text: "task " + n.task.Name + " runs again, and may return a different " +
			"result. Its first output cannot be reused, because the output was secret, is stored on another controller, or came from different arguments"})
	}
}

// checkCondition refuses the resume if a task has already started, but its condition is now false because a lost
// output was read again. Skipping the task would also skip the tasks that must follow it.
func (w *pastWork) checkCondition(n *node, c *call, t progress.Task) error {
	if c.skip == "" || !t.BegunItems[c.item] || w.e.cfg.Edited {
		return nil
	}
	for _, ref := range n.task.refers(nil) {
		if _, lost := w.lost.Load(ref.Path); lost {
			return &module.Refusal{
				Host: c.host, Gate: "resume task " + n.task.Name,
				Saw:  "the task's condition was true earlier in this run, but is false with the new result of " + ref.Path,
				Want: "the result that " + ref.Path + " had",
				Fix:  "resume on the machine that started the run, or finish the remaining tasks manually",
			}
		}
	}
	return nil
}

// hasOverwrittenAnswer reports whether repeating a read would return a value that the run itself has written, while
// only a digest of the original output is stored. Neither continuing nor starting over would be correct.
func (w *pastWork) hasOverwrittenAnswer(ctx context.Context, pc pastCall, decision resume.Decision) bool {
	if f := footprintOf(pc.call.args); !isRead(f) || f.Volatile || pc.host != pc.call.host {
		return false
	}
	isNeeded := false
	switch decision.Reason {
	case resume.OutputLost:
		isNeeded = w.needsOutput(pc.node, pc.host) || w.e.cfg.OnDoubt == resume.ChoiceStartOver
	case resume.FollowsChange:
		isNeeded = w.isUnchangedRead(pc)
	case resume.Failed: // an earlier resume may have gone on after this refusal
		isNeeded = pc.recorded.Ending == progress.Failed && w.compareArguments(pc) != identity.Different
	default:
	}
	first := w.firstAnswerDigest(pc)
	mayBeAltered := w.hasChangeAfter(pc, (*node).causesWork) || w.mayHaveOverwritten(pc)
	if !isNeeded || first == "" || !mayBeAltered {
		return false
	}
	now := w.e.checkCall(ctx, w.b, pc.node, pc.call)
	if now.state != progress.Intact { // The read fails, so there is no answer to compare.
		return false
	}
	present := w.b.answerDigest(pc.node, now.outputs)
	atStop := w.answerAtStop(pc).Digest
	changedByPerson := atStop != "" && atStop != present
	return present != first && !changedByPerson && w.isStableAnswer(ctx, pc, present)
}

// isStableAnswer reports false for a read whose answer differs every time, such as a new token. present is a digest.
func (w *pastWork) isStableAnswer(ctx context.Context, pc pastCall, present string) bool {
	machine := pc.node.actsOn(w.b, pc.host).Name
	w.e.links.forgetReads(func(host string) bool { return host == machine })
	again := w.e.checkCall(ctx, w.b, pc.node, pc.call)
	return again.state != progress.Intact || w.b.answerDigest(pc.node, again.outputs) == present
}

// checkOverwritten refuses a read whose answer was found to be overwritten.
func (w *pastWork) checkOverwritten(n *node, c *call) error {
	if _, found := w.overwritten.Load(progress.Work{Step: n.task.Path, Host: c.host, Item: c.item}); !found {
		return nil
	}
	return safeguardError{&module.Refusal{
		Host: c.host, Gate: "resume task " + n.task.Name,
		Saw: "the task now reads a different value, which the run itself may have written. " +
			"The first value is not available, because it may be secret or is stored on another controller",
		Want: "the value that the task read first",
		Fix:  "restore that value on the host, or resume on the controller that has it. If the present value is correct, start a new run",
	}}
}

package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// This file reads a host to find out whether a finished call (a task on one host, for one item) is still in effect. It
// changes nothing. A run uses it when it stops, and a resume uses it again. "In effect" means:
//
//   - for a declared state, such as a file: a new plan finds no difference;
//   - for a command with a guard (creates or unless): the guard would not let it run again;
//   - for a read-only command or an assertion: it still succeeds.

// stateUndetermined is the state of a call that could not be checked.
const stateUndetermined = ""

// checkResult is what checkCall has found.
type checkResult struct {
	// state is progress.Intact if the call is in effect, progress.Altered if it is not, or stateUndetermined.
	state string
	// outputs are the present outputs of a read-only command.
	outputs cty.Value
	// onlyCreates says that an altered state needs no change to anything that exists.
	onlyCreates bool
}

// checkCall determines whether the call c of task n is still in effect.
func (e *Engine) checkCall(ctx context.Context, b *book, n *node, c *call) checkResult {
	machine := n.actsOn(b, c.host)
	if !c.runs() || ctx.Err() != nil || e.links.failed(machine.Name) {
		return checkResult{state: stateUndetermined}
	}
	ctx, cancel := n.timeout(ctx)
	defer cancel()
	t := &target{e: e, b: b, n: n, hosts: []inventory.Host{*machine}, silent: true}
	f := footprintOf(c.args)
	var outputs cty.Value
	changes, err := n.plan(ctx, t, c)
	if err == nil && isRead(f) {
		outputs, err = t.readOutputs(ctx, c.args)
	}
	// A timeout proves nothing, and a file that cannot be read may still be intact.
	if err != nil && (ctx.Err() != nil || !isVerdictOfCheck(err) || n.declaresState(f)) {
		return checkResult{state: stateUndetermined}
	}
	stateDiffers := slices.ContainsFunc(changes, isVerifiable) // A restart, which is always planned, does not count.
	commandWouldRun := len(changes) > 0 && !n.declaresState(f)
	if err != nil || stateDiffers || commandWouldRun {
		replaces := func(change module.Change) bool { return change.Action != module.Create }
		return checkResult{state: progress.Altered, onlyCreates: !slices.ContainsFunc(changes, replaces)}
	}
	return checkResult{state: progress.Intact, outputs: outputs}
}

// checkNow reads the host to determine whether a finished call is still in effect.
func (w *pastWork) checkNow(ctx context.Context, pc pastCall) checkResult {
	return w.engine.checkCall(ctx, w.book, pc.node, pc.call)
}

// isVerdictOfCheck reports whether an error means that the check has run and failed, as with a non-zero exit status.
func isVerdictOfCheck(err error) bool {
	isOrdinaryFailure := statusOf(err) == event.Failed && retryable(err) // retryable excludes a lost connection and a panic.
	return isRefusal(err) || isOrdinaryFailure
}

// isCheckable reports whether reading the host can show that a finished call is no longer in effect.
func (n *node) isCheckable(c *call) bool {
	f := footprintOf(c.args)
	// An assertion reads nothing itself, but may test facts of the host that can change, such as the kernel version.
	assertsFacts := n.task.NeedsFacts && n.spec.Purpose == module.Check && f.Writes == traits.Nothing
	return assertsFacts || f.Reads != traits.Nothing
}

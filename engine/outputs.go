package engine

import (
	"context"
	"slices"

	"github.com/zclconf/go-cty/cty"
)

// Outputs are the values that a task gives to later tasks. They have two sources. Most modules read them from the host when
// the task is done. A command's stdout cannot be read again, so its module hands it over with KeepOutputs while it runs.
// outputs_store.go keeps the outputs for a resume.

// commandOutput holds the outputs that a module has handed over during one attempt.
type commandOutput struct {
	value any
	// unchanged says that the command does not count as a change.
	unchanged bool
}

// KeepOutputs implements traits.OutputKeeper.
func (t *target) KeepOutputs(outputs any) {
	if t.output == nil { // Nobody collects outputs, as in most plans.
		return
	}
	t.output.value = outputs
	if t.n.task.Sensitive && t.OutputsUsed() {
		t.Secrets().AddMarked(t.n.encode(outputs)) // Mask these values wherever a later task prints them.
	}
}

// OutputsUsed implements traits.OutputKeeper.
func (t *target) OutputsUsed() bool { return t.n.outputsUsed() }

func (n *node) outputsUsed() bool {
	resultUnused, onlyStatusUsed := n.task.Unreferenced, n.task.OutputsUnused
	return !resultUnused && !onlyStatusUsed && len(n.task.Module.Outputs().Fields()) > 0
}

// readOutputs gives the outputs of a task that is done; cty.NilVal if it has none, because its command did not run.
func (t *target) readOutputs(ctx context.Context, args any) (cty.Value, error) {
	beforeResume := t.resumed.result.Outputs // cty.NilVal unless the run is resumed
	if comeFromCommand := footprintOf(args).IsCommand; comeFromCommand {
		if hasJustRun := t.output != nil && t.output.value != nil; hasJustRun {
			return t.n.encode(t.output.value), nil
		}
		if !t.b.scripted || t.resumed.hasActed() { // In Lua, a command that never ran gets zero values from the read below.
			return beforeResume, nil
		}
	}
	outputs, err := t.n.read(ctx, t, args)
	if err != nil {
		return cty.NilVal, err
	}
	value := t.n.encode(outputs)
	// Suppose that a run reads a setting as 1, sets it to 0, and fails before it restores the setting. The resume reads 0, but
	// must continue with 1. It recognizes the 0 as the run's own value by its digest.
	digestOfOwnValue := t.resumed.ownAnswerDigest
	if digestOfOwnValue != "" && digestOfOwnValue == t.b.answerDigest(t.n, value) {
		return beforeResume, nil
	}
	return value, nil
}

// usersOf returns the tasks whose expressions use the result of n.
func (b *book) usersOf(n *node) []*node {
	n.users.once.Do(func() {
		for _, later := range b.nodes[n.index+1:] {
			if later.refersToTaskAt(n.task.Path) {
				n.users.all = append(n.users.all, later)
			}
		}
	})
	return n.users.all
}

// refersToTaskAt reports whether the expressions of n use the result of the task with the given path.
func (n *node) refersToTaskAt(path string) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool { return r.Path == path })
}

package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// plan asks the module what it would change.
func (n *node) plan(ctx context.Context, t *target, asked *call) ([]module.Change, error) {
	var changes []module.Change
	err := t.collectFindings(asked, func() error {
		return guard(n.spec.Name, func() error {
			var err error
			changes, err = n.task.Module.Plan(ctx, t, asked.args)
			return n.rewriteAdvice(err)
		})
	})
	if err != nil {
		return nil, n.conceal(err)
	}
	seen := make(map[string]bool, len(changes))
	for i := range changes {
		c := &changes[i]
		if c.Host == "" {
			c.Host = t.Host().Name
		}
		if c.Apply == nil || seen[c.ID] {
			return nil, fmt.Errorf("module %s: change %q has no apply function, or its ID is not unique", n.spec.Name, c.ID)
		}
		seen[c.ID] = true
		if asked.item != "" {
			if slices.Contains(c.Undoes, c.ID) { // it takes itself back
				c.Undoes = append(slices.Clip(c.Undoes), c.ID+"["+asked.item+"]")
			}
			c.ID += "[" + asked.item + "]" // the same change for another item is another change
		}
	}
	if t.madeBefore = t.madeBeforeRestart(changes) || t.resumed.hasAlreadyRun(changes); t.madeBefore {
		return nil, nil
	}
	if err := t.b.refuseRiskAfterSetback(n, changes); err != nil {
		return nil, err
	}
	return changes, nil
}

// read asks the module for its outputs.
func (n *node) read(ctx context.Context, t *target, args any) (any, error) {
	var outputs any
	err := guard(n.spec.Name, func() error {
		var err error
		outputs, err = n.task.Module.Read(ctx, t, args)
		return err
	})
	if err == nil && n.task.Sensitive {
		t.Secrets().AddMarked(n.encode(outputs))
	}
	return outputs, n.conceal(err)
}

// shown is what may be told of changes: without old secrets, and without their contents if the task is sensitive.
func (n *node) shown(changes []module.Change, secrets *secret.Redactor) []module.Change {
	changes = slices.Clone(changes)
	for i := range changes {
		changes[i] = n.shownOne(changes[i], secrets)
	}
	return changes
}

func (n *node) shownOne(c module.Change, secrets *secret.Redactor) module.Change {
	if n.task.Sensitive {
		if c.Before != nil || c.After != nil || c.Shown != "" {
			c.Shown = c.Summary + " (details withheld: the task is sensitive)"
		}
		c.Before, c.After = nil, nil
		c.Inputs = nil // HostPlan.hidden keeps the values for a saved plan
		c.Impact.Packages, c.Impact.Effects = nil, nil
	}
	c.Before = secrets.WithholdOld(c.Before, c.After)
	return c
}

// actual is a change with the values that it has, whatever is shown of them.
func actual(c module.Change) module.Change {
	c.Before, c.After = secret.Actual(c.Before), secret.Actual(c.After)
	return c
}

func (e *Engine) tellCrash(ctx context.Context, n *node, host string, err error) {
	if crash, ok := errors.AsType[*PanicError](err); ok {
		e.tell(ctx, n.task.Path, host, event.Note{Text: crash.Error() + "\n" + crash.Stack})
	}
}

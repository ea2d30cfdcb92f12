package engine

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// Before a saved plan is applied, pxrun makes a new plan and compares the two. This file removes harmless differences before
// that comparison (alignedWith), and describes real differences for the error message (changedDetails).

// alignedWith returns a copy of the new plan p that agrees with the saved plan wherever versions of pxrun may differ without
// affecting the approval. It aligns each change, and drops the tasks without changes that the saved plan lacks.
//
// The comparison cannot simply ignore such details. It uses the saved digest, which covers them, and which cannot be
// recomputed from a file whose secrets are redacted.
func (p *Plan) alignedWith(saved *Plan) *Plan {
	aligned := p.mergedWith(saved, alignChange)
	aligned.Tasks = slices.DeleteFunc(aligned.Tasks, func(t TaskPlan) bool {
		return t.changesNothing() && !slices.ContainsFunc(saved.Tasks, func(s TaskPlan) bool { return s.Step == t.Step })
	})
	return aligned
}

// alignChange copies the harmless details of the saved change into c.
func alignChange(c, saved module.Change) module.Change {
	// If both changes are forecasts, the wording of the reason does not matter.
	if c.Predicted != "" && saved.Predicted != "" {
		c.Predicted = saved.Predicted
	}
	// The user has approved an undo's host and summary, but not the command that implements it.
	if c.Undo != nil && saved.Undo != nil {
		undo := *saved.Undo
		undo.Host, undo.Summary = c.Undo.Host, c.Undo.Summary
		c.Undo = &undo
	}
	// Which pending undos a change settles is only bookkeeping.
	c.Undoes = saved.Undoes
	return c
}

// mergedWith copies p, and merges each change with the matching change of the saved plan, or with a zero change if
// there is none.
func (p *Plan) mergedWith(saved *Plan, merge func(now, saved module.Change) module.Change) *Plan {
	savedChanges := saved.changesByKey()
	merged := *p
	merged.digest = "" // It must be computed again.
	merged.Tasks = nil
	for _, t := range p.Tasks {
		t.Hosts = slices.Clone(t.Hosts)
		for i := range t.Hosts {
			h := &t.Hosts[i]
			h.Changes = slices.Clone(h.Changes)
			for j, c := range h.Changes {
				h.Changes[j] = merge(c, savedChanges[changeKey{t.Step, h.Host, h.Item, c.ID}])
			}
		}
		merged.Tasks = append(merged.Tasks, t)
	}
	return &merged
}

// changesNothing reports whether a task is OK or skipped on all hosts, and its plan is not deferred to the run.
func (t TaskPlan) changesNothing() bool {
	return t.Deferred == "" && !slices.ContainsFunc(t.Hosts, func(h HostPlan) bool {
		h.Changes = withoutQuestions(h.Changes) // h is a copy.
		return h.status() != event.OK && h.status() != event.Skipped
	})
}

type changeKey struct{ step, host, item, id string }

func (p *Plan) changesByKey() map[changeKey]module.Change {
	all := map[changeKey]module.Change{}
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			for _, c := range withoutQuestions(h.Changes) {
				all[changeKey{t.Step, h.Host, h.Item, c.ID}] = c
			}
		}
	}
	return all
}

// changedDetails says how each change of the saved plan p differs in the new plan, since its summary may not show that.
// It prints no values: they may be secret.
func (p *Plan) changedDetails(now *Plan) (lines []string) {
	saved := p.changesByKey()
	for key, c := range now.changesByKey() {
		if was, ok := saved[key]; ok && changeDigest(was) != changeDigest(c) {
			lines = append(lines, fmt.Sprintf("%s on %s: %s: %s", key.step, c.Host, c.Summary, changedDetail(was, c)))
		}
	}
	slices.Sort(lines)
	return lines
}

func changedDetail(was, now module.Change) string {
	differ := func(a, b any) bool { return valueDigest(a) != valueDigest(b) }
	switch {
	case differ(was.Before, now.Before):
		return "the current state is different"
	case differ(was.After, now.After):
		return "the result is different"
	case was.Risk != now.Risk:
		return "the risk is different"
	case differ(was.Undo, now.Undo):
		return "the change is reverted differently"
	}
	return "the change is applied differently"
}

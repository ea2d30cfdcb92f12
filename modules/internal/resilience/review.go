// Package resilience warns of a plan whose cluster would not survive the failures that HA and locations are meant for.
// It builds the cluster as the plan leaves it, and asks package failure about the loss of each node and location.
package resilience

import (
	"context"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// Guide is the page of the manual that compares the architectures.
const Guide = "docs/guides/choose-architecture.md"

// Edit is what a change does to the layout of its cluster.
type Edit func(*Layout)

// Attach gives a change its edit. A change has at most one.
func Attach(c *module.Change, edit Edit) { forecast.Add(c, edit) }

// review is shared by the tasks of a plan. A later task may add the missing vote, so only the last one reports.
type review struct {
	mu   sync.Mutex
	last *forecast.Earlier
}

// Review schedules the warnings for the end of the plan, if one of a task's changes has an edit.
func Review(t module.Target, changes []module.Change) {
	own := forecast.Own(0, changes...)
	if _, edits := forecast.Last[Edit](own); !edits {
		return
	}
	r, _ := module.Remember(t, "resilience", module.AcrossSettings, func() (*review, error) { return &review{}, nil }) // it cannot fail
	r.mu.Lock()
	defer r.mu.Unlock()
	scheduled := t.Memory().AfterPlan(func(ctx context.Context) error {
		if r.last == &own { // all tasks have been planned, so nothing writes it
			reportWeaknesses(ctx, t, slices.Concat(editsOf(forecast.Of(t)), editsOf(forecast.Beside(t)), editsOf(own)))
		}
		return nil
	})
	if scheduled {
		r.last = &own
	}
}

// Reviewed adds Review to the plan function of a module.
func Reviewed[A any](
	plan func(context.Context, module.Target, A) ([]module.Change, error),
) func(context.Context, module.Target, A) ([]module.Change, error) {
	return func(ctx context.Context, t module.Target, args A) ([]module.Change, error) {
		changes, err := plan(ctx, t, args)
		if err == nil {
			Review(t, changes)
		}
		return changes, err
	}
}

func editsOf(changes forecast.Earlier) (edits []Edit) {
	for _, edit := range forecast.Each[Edit](changes) {
		edits = append(edits, edit)
	}
	return edits
}

func reportWeaknesses(ctx context.Context, t module.Target, edits []Edit) {
	l, err := readLayout(ctx, t, edits)
	if err != nil {
		t.Warn("", "cannot check which failures the cluster would survive: "+err.Error())
		return
	}
	for _, text := range l.warnings() {
		t.Warn("", text)
	}
}

package controller

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/runbooks"
)

// assumedUpdate rewrites an upgrade runbook for the readiness check. The rewritten steps plan a hypothetical kernel
// update, which shows whether the nodes could be drained and rebooted even if no update is pending.
type assumedUpdate struct {
	mu    sync.Mutex // guards holds and refused while hosts are planned in parallel
	holds []string   // the packages that the upgrade holds back
	// refused are the package faults by host. They stay out of the plan, where they would hide the drain and the reboot.
	refused map[string]module.Refusals
	// setsSources says that a task which is left out sets the repositories.
	setsSources bool
	// blocks are the rolling blocks before the rewrite, by name.
	blocks map[string]*engine.Rolling
	// keeps, if set, selects the tasks that are planned for the pending updates instead.
	keeps func(engine.Task) bool
}

func (a *assumedUpdate) packageRefusals() (all module.Refusals) {
	for _, host := range slices.Sorted(maps.Keys(a.refused)) {
		all = append(all, a.refused[host]...)
	}
	return all
}

// decidingModules can refuse an upgrade whatever its packages are. None of them asks apt or runs code of the site.
var decidingModules = []string{"preflight", "drain", "reboot", "node_healthy", "release"}

// rewrite returns the steps for the readiness plan. It works on copies, because documents share the originals.
func (a *assumedUpdate) rewrite(steps []engine.Step) (kept []engine.Step) {
	for _, step := range steps {
		switch s := step.(type) {
		case *engine.Task:
			kept = append(kept, a.rewriteTask(*s))
		case *engine.Parallel:
			steps := s.Steps
			if s.Block != nil { // readiness assumes that nothing fails
				// The steps are the body, then the rescue section, then the always section.
				alwaysStart := len(steps) - s.Block.Always
				rescueStart := alwaysStart - s.Block.Rescue
				steps = slices.Concat(steps[:rescueStart], steps[alwaysStart:])
			}
			kept = append(kept, a.rewrite(steps)...)
		case *engine.Rolling:
			a.blocks[s.Name] = s
			block := *s
			block.Steps = a.rewrite(s.Steps)
			block.Between = a.rewrite(s.Between)
			block.Hours = nil   // the answer must not depend on the time of day
			block.StopAfter = 0 // addTimeReview covers both limits
			kept = append(kept, &block)
		}
	}
	return kept
}

// rewriteTask removes the site's gates and hooks from a task, and disables the task unless it can refuse an upgrade. A
// task that installs packages gets an assumingModule. Task.Point is set for the tasks of hooks.
func (a *assumedUpdate) rewriteTask(t engine.Task) *engine.Task {
	t.Checks, t.Gates = nil, nil
	t.Before, t.After = nil, nil
	if a.keeps != nil && a.keeps(t) {
		return &t
	}
	a.setsSources = a.setsSources || t.Module.Spec().Name == "repository"
	_, installs := t.Module.NewArgs().(readiness.Assumer)
	decides := installs || slices.Contains(decidingModules, t.Module.Spec().Name)
	switch {
	case t.Point != nil || !decides: // it stays in the list, since other tasks may refer to it
		t.When = func(engine.Scope) (bool, *engine.Unknown, diag.List) { return false, nil, nil }
		t.Hosts, t.Items = nil, nil
		t.Follows, t.Point = nil, nil
		t.DelegateTo, t.Delegates = "", nil
	case t.Refers != nil && len(t.Refers(nil)) > 0: // its condition may depend on a task that is left out
		t.When = nil
	}
	if installs {
		t.Module = assumingModule{t.Module, a, t.Choices}
	}
	return &t
}

// uncheckedParts names the kinds of the site's code that a run would execute, and that the assumed plan leaves out.
func uncheckedParts(doc *runbooks.Document, book *engine.Runbook) (parts []string) {
	for _, t := range book.Tasks() {
		name := t.Module.Spec().Name
		planned := name == "upgrade" || slices.Contains(decidingModules, name)
		own := t.Point != nil || slices.Contains(doc.Names, t.Range.Filename)
		ownGate := own && name == "gate"
		if ownGate || len(t.Checks)+len(t.Gates) > 0 {
			parts = lists.AppendNew(parts, "your gates")
		}
		switch {
		case t.Point != nil, t.Before != nil, t.After != nil:
			parts = lists.AppendNew(parts, "your hooks")
		case own && !planned && !ownGate:
			parts = lists.AppendNew(parts, "your tasks")
		}
	}
	return parts
}

// assumingModule plans a kernel update in place of the pending updates.
type assumingModule struct {
	module.Module
	shared *assumedUpdate
	// choices is the task's Choices, or nil. The engine never sees the package faults, so this module adds their remedies
	// itself.
	choices func(*module.Refusal) []module.Choice
}

// Probes implements module.Module.
func (assumingModule) Probes(t module.Target, args any) []module.Probe {
	assumer, _ := args.(readiness.Assumer)
	return assumer.AssumedProbes(t)
}

// Plan implements module.Module.
func (m assumingModule) Plan(ctx context.Context, t module.Target, args any) ([]module.Change, error) {
	assumer, _ := args.(readiness.Assumer)
	refused, err := assumer.StandingRefusals(ctx, t, m.shared.setsSources)
	if err != nil {
		return nil, err
	}
	if m.choices != nil {
		for _, r := range refused {
			r.Choices = new(m.choices(r))
		}
	}
	m.shared.mu.Lock()
	defer m.shared.mu.Unlock()
	m.shared.refused[t.Host().Name] = refused
	m.shared.holds = lists.AppendNew(m.shared.holds, assumer.HeldPackages()...)
	return assumer.AssumeKernelUpdate(t.Host().Name), nil
}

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
	"github.com/pxrun/pxrun/internal/plan/ability"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/runbooks"
)

// upgradeRewriter rewrites an upgrade runbook for the readiness check. The rewritten steps plan a hypothetical kernel
// update, which shows whether the nodes could be drained and rebooted even if no update is pending. The rules are:
//
//  1. The site's gates and hooks are removed, because the check must not run the user's code.
//  2. A task that installs packages pretends to install a kernel (assumingModule).
//  3. A task that can refuse any upgrade, such as the drain, is planned as usual (the trait Readiness).
//  4. Every other task is disabled.
type upgradeRewriter struct {
	// keeps is an optional setting. It exempts tasks from rules 2 to 4, for a diagnosis that plans the real updates.
	keeps func(engine.Task) bool

	// The rewrite fills in these fields.
	setsSources bool                       // a disabled task would set the apt repositories, so their present faults do not count
	blocks      map[string]*engine.Rolling // the original rolling blocks, by name

	// Planning fills in these fields, for several hosts in parallel.
	mu           sync.Mutex
	heldPackages []string // the packages that the upgrade holds back
	// refused are the package faults by host. They stay out of the plan, where they would hide the drain and the reboot.
	refused map[string]module.Refusals
}

func (a *upgradeRewriter) packageRefusals() (all module.Refusals) {
	for _, host := range slices.Sorted(maps.Keys(a.refused)) {
		all = append(all, a.refused[host]...)
	}
	return all
}

// rewrite returns the steps for the readiness plan. It works on copies, because documents share the originals.
func (a *upgradeRewriter) rewrite(steps []engine.Step) (kept []engine.Step) {
	for _, step := range steps {
		switch s := step.(type) {
		case *engine.Task:
			kept = append(kept, a.rewriteTask(*s))
		case *engine.Parallel:
			kept = append(kept, a.rewrite(stepsWithoutRescue(s))...)
		case *engine.Rolling:
			a.blocks[s.Name] = s
			block := *s
			block.Steps = a.rewrite(s.Steps)
			block.Between = a.rewrite(s.Between)
			// The answer must not depend on the time of day, so drop the time limits. addTimeReview checks them separately.
			block.Hours, block.StopAfter = nil, 0
			kept = append(kept, &block)
		}
	}
	return kept
}

// stepsWithoutRescue omits the steps that run only after a failure, because the check assumes that nothing fails.
func stepsWithoutRescue(group *engine.Parallel) []engine.Step {
	if group.Block == nil {
		return group.Steps
	}
	// The steps are the body, then the rescue section, then the always section. Block has the lengths of the last two.
	alwaysStart := len(group.Steps) - group.Block.Always
	rescueStart := alwaysStart - group.Block.Rescue
	return slices.Concat(group.Steps[:rescueStart], group.Steps[alwaysStart:])
}

// rewriteTask applies the four rules to a copy of a task.
func (a *upgradeRewriter) rewriteTask(t engine.Task) *engine.Task {
	t.Checks, t.Gates = nil, nil
	t.Before, t.After = nil, nil
	if a.keeps != nil && a.keeps(t) {
		return &t
	}
	if t.Module.Spec().Name == "repository" {
		a.setsSources = true
	}
	_, installsPackages := t.Module.NewArgs().(readiness.Assumer)
	canRefuse := installsPackages || traits.Of(t.Module).Readiness
	if belongsToHook(&t) || !canRefuse {
		disableForReadiness(&t)
	} else if usesEarlierResults(&t) {
		t.When = nil // always plan it: its condition may depend on a disabled task
	}
	if installsPackages {
		t.Module = assumingModule{Module: t.Module, rewriter: a, choices: t.Choices}
	}
	return &t
}

func belongsToHook(t *engine.Task) bool { return t.Point != nil }

func usesEarlierResults(t *engine.Task) bool { return t.Refers != nil && len(t.Refers(nil)) > 0 }

// disableForReadiness gives a task a false condition, and clears what the engine would evaluate in spite of that. The
// task cannot be deleted, since other tasks may refer to it.
func disableForReadiness(t *engine.Task) {
	t.When = func(engine.Scope) (bool, *engine.Unknown, diag.List) { return false, nil, nil }
	t.Hosts, t.Items = nil, nil
	t.Follows, t.Point = nil, nil
	t.DelegateTo, t.Delegates = "", nil
}

// uncheckedParts names the kinds of the site's code that a run would execute, and that the assumed plan leaves out.
func uncheckedParts(doc *runbooks.Document, book *engine.Runbook) (parts []string) {
	for _, t := range book.Tasks() {
		name := t.Module.Spec().Name
		planned := name == "upgrade" || traits.Of(t.Module).Readiness
		writtenByUser := belongsToHook(t) || slices.Contains(doc.Names, t.Range.Filename)
		isUserGate := writtenByUser && name == "gate"
		if isUserGate || len(t.Checks)+len(t.Gates) > 0 {
			parts = lists.AppendNew(parts, "your gates")
		}
		switch {
		case belongsToHook(t), t.Before != nil, t.After != nil:
			parts = lists.AppendNew(parts, "your hooks")
		case writtenByUser && !planned && !isUserGate:
			parts = lists.AppendNew(parts, "your tasks")
		}
	}
	return parts
}

// assumingModule plans a kernel update in place of the pending updates.
type assumingModule struct {
	module.Module
	rewriter *upgradeRewriter
	// choices lists the remedies for a refusal, and may be nil. The engine usually calls it, but never sees the package faults.
	choices func(*module.Refusal) []module.Choice
}

// Probes implements module.Module.
func (assumingModule) Probes(t module.Target, args any) []module.Probe {
	assumer, _ := args.(readiness.Assumer)
	return assumer.AssumedProbes(t)
}

// Plan implements module.Module. It stores the faults that would prevent any upgrade of the host in m.rewriter, and
// returns the changes of a kernel update.
func (m assumingModule) Plan(ctx context.Context, t module.Target, args any) ([]module.Change, error) {
	assumer, _ := args.(readiness.Assumer)
	refused, err := assumer.StandingRefusals(ctx, t, m.rewriter.setsSources)
	if err != nil {
		return nil, err
	}
	for _, r := range refused {
		if m.choices != nil {
			r.Choices = new(m.choices(r))
		}
		if adviser, ok := t.(ability.Adviser); ok {
			r.Fix = adviser.KeepRestrictions(r.Fix)
		}
	}
	m.rewriter.mu.Lock()
	defer m.rewriter.mu.Unlock()
	m.rewriter.refused[t.Host().Name] = refused
	m.rewriter.heldPackages = lists.AppendNew(m.rewriter.heldPackages, assumer.HeldPackages()...)
	return assumer.AssumeKernelUpdate(t.Host().Name), nil
}

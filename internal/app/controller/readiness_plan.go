package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// The readiness check asks whether the next upgrade of a cluster would be refused. This file plans one upgrade runbook
// as if a new kernel were available, and turns the plan into the answer:
//
//   - blocked, if anything is refused;
//   - ready, if nothing is refused and everything could be planned;
//   - otherwise unknown, which is the state that the answer starts with.
//
// An upgradeRewriter edits the runbook's tasks so that they pretend to install that kernel. During planning, it also collects
// the held packages and the refusals about packages, which it keeps out of the plan.

// planAssumedUpdate plans a hypothetical kernel update and fills in answer. Unlike the session's inventory, site
// includes its secrets.
func (s *session) planAssumedUpdate(ctx context.Context, connect engine.Connect, site *inventory.Site, answer *readiness.Readiness) error {
	rewriter := upgradeRewriter{refused: map[string]module.Refusals{}, blocks: map[string]*engine.Rolling{}}
	book := *s.book
	book.Site = site
	book.Steps = rewriter.rewrite(book.Steps)
	s.startOnConnections(connect)
	defer func() { _ = s.Close() }() // it has only read
	plan, problems := s.engine.Plan(readiness.WithCheck(ctx), &book)
	if err := firstError(problems); err != nil {
		return err
	}
	s.fillReadiness(answer, plan, &rewriter)
	return nil
}

// fillReadiness derives the answer from the plan, and from what the rewriter has collected during planning.
func (s *session) fillReadiness(answer *readiness.Readiness, plan *engine.Plan, rewriter *upgradeRewriter) {
	answer.HeldPackages = rewriter.heldPackages
	addPolicyReview(answer, plan)

	// The problems of the cluster, with one remedy for all of them.
	answer.Problems, answer.Reason = obstaclesOf(plan)
	answer.Problems = append(answer.Problems, rewriter.packageRefusals()...)
	s.req.beforeApply = true // makes describeInvocation suggest `pxrun apply` instead of `pxrun plan`
	answer.Remedy = remedy.Merge(answer.Problems, nil, s.describeInvocation("plan"))
	answer.Unchecked = uncheckedParts(s.doc, s.book)

	// The problems of the settings: too little time, or an unattended run that nobody can approve.
	rewriter.addTimeReview(answer, plan, scheduleNamed(s.doc, answer.Schedule), s.c.AcceptedProblems(s.doc, s.req), s.c.Now())
	if answer.Schedule != "" {
		*answer = answer.With(rewriter.refuseWithoutApprover(s.doc, plan)...)
	}

	fullyPlanned := answer.Reason == ""
	if len(answer.Problems) > 0 {
		answer.State = readiness.Blocked
	} else if fullyPlanned {
		answer.State = readiness.Ready
	}
}

// obstaclesOf returns the lasting refusals of a plan or, if there are none, those that end by themselves. unplanned is the first reason
// why a part of the runbook could not be planned at all, or "".
func obstaclesOf(plan *engine.Plan) (refused module.Refusals, unplanned string) {
	for _, t := range plan.Tasks {
		if t.Continue { // its failure does not stop the run
			continue
		}
		for _, h := range t.Hosts {
			repeatsEarlierObstacle := h.Follows != ""
			unreachableNodes := h.Away
			switch {
			case repeatsEarlierObstacle:
				continue
			case len(h.Refused)+len(unreachableNodes) > 0:
				refused = slices.Concat(refused, h.Refused, lists.Map(unreachableNodes, refuseUnreachable))
			case t.Module == "drain": // a drain that is planned only during the run proves nothing
				unplanned = cmp.Or(unplanned, h.Error, h.Deferred)
			default:
				unplanned = cmp.Or(unplanned, h.Error)
			}
		}
	}
	for _, b := range plan.Blocks {
		refused = append(refused, b.Refused...)
		if len(b.Refused) == 0 {
			unplanned = cmp.Or(unplanned, b.Error)
		}
	}
	unplanned, _, _ = strings.Cut(unplanned, "\n")
	if lasting := readiness.Lasting(refused); len(lasting) > 0 {
		return lasting, unplanned
	}
	return refused, unplanned
}

func refuseUnreachable(away engine.Away) *module.Refusal {
	name := checks.Problem{Check: "reachable", Node: away.Host}.Name()
	return &module.Refusal{Host: away.Host, Gate: "connect", Saw: away.Error, Problem: name}
}

// startOnConnections makes an engine that plans silently, over connections that stay open.
func (s *session) startOnConnections(connect engine.Connect) {
	dial := func(ctx context.Context, h inventory.Host) (transport.Conn, error) {
		conn, err := connect(ctx, h.Name)
		return borrowedConn{conn}, err
	}
	bus := event.NewBus(event.BusConfig{Now: s.c.Now, Redact: s.c.Secrets.Redact})
	s.startEngine(engine.Config{Command: "plan", Dial: dial}, bus, NewInterrupts())
}

// borrowedConn is a connection that the Network owns, so Close does nothing.
type borrowedConn struct{ transport.Conn }

// Close implements transport.Conn.
func (borrowedConn) Close() error { return nil }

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
			r.Choices = m.choices(r)
		}
		r.Fix = t.Output().KeepRestrictions(r.Fix)
	}
	m.rewriter.mu.Lock()
	defer m.rewriter.mu.Unlock()
	m.rewriter.refused[t.Host().Name] = refused
	m.rewriter.heldPackages = lists.AppendNew(m.rewriter.heldPackages, assumer.HeldPackages()...)
	return assumer.AssumeKernelUpdate(t.Host().Name), nil
}

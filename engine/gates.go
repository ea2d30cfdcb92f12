package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
)

// A gate is a safety check of the site that must pass before a node leaves service, and after it is back. Each gate is itself a
// task (type node), which is only planned: it passes if its plan has no error. t.n is the task of a target t.
//
// A rolling block of a cluster has its gates as its first and last tasks. Any other task with a sitegate.Role is enclosed by
// its gates here.

// gateCall is one gate for one host and item.
type gateCall struct {
	*target // of the gate's node
	item    *Item
}

// gateCalls lists the gates of the task. If a gate has invalid hosts or items, the error says so.
func (t *target) gateCalls(gate *node) (all []gateCall, _ error) {
	hosts, _, problems := t.e.hostsOf(t.b, gate, Scope{})
	items, _, itemProblems := gate.evaluateItems(Scope{})
	if problems = append(problems, itemProblems...); problems.HasErrors() {
		return nil, problems
	}
	for _, host := range hosts {
		for _, item := range items {
			gateTarget := t.at(*t.b.host(host))
			gateTarget.n = gate
			gateTarget.acts = false // a gate may only read
			all = append(all, gateCall{gateTarget, item})
		}
	}
	return all, nil
}

// Gates implements module.Rules. It returns the site's own safety checks for this task, one for each gate, host and
// item. One with invalid hosts or items always fails.
func (t *target) Gates() (all []module.Gate) {
	gates, err := t.gateNodes()
	if err != nil {
		return []module.Gate{t.invalidGate("", err)}
	}
	for _, gate := range gates {
		calls, err := t.gateCalls(gate)
		if err != nil {
			all = append(all, t.invalidGate(gate.task.Label, err))
		}
		for _, g := range calls {
			all = append(all, module.Gate{Name: gate.task.Label, Host: g.Host().Name, Tag: g.guestTag(), HasBefore: gate.task.Before != nil, Ask: g.ask})
		}
	}
	return all
}

func (t *target) invalidGate(name string, err error) module.Gate {
	return module.Gate{Name: name, Host: t.Host().Name, Invalid: true, Ask: func(context.Context) error { return err }}
}

// gateNodes returns the task's gates. Any task may come to restart a guest, but few do. So only the tasks that take nodes out of
// service have their gates from the start, and the others get them when they ask.
func (t *target) gateNodes() ([]*node, error) {
	if len(t.n.gates) > 0 || t.e.cfg.BuildGates == nil || t.Cluster() == nil {
		return t.n.gates, nil
	}
	gates, err := t.e.cfg.BuildGates(t.n.task.Path, t.Cluster().Name)
	return lists.Map(gates, t.n.newGate), err
}

// newGate returns the node of a gate of task n.
func (n *node) newGate(gate *Task) *node {
	return &node{task: gate, spec: gate.Module.Spec(), index: n.index, guards: n, calls: map[callKey]*call{}}
}

// Occupy implements module.Rules.
func (t *target) Occupy(ctx context.Context, slots map[string]int) (leave func(), err error) {
	defer t.e.dropAllCachedReads() // They may be older than the restart that held the slots.
	return t.run.occupy(ctx, t.n, module.Change{Slots: slots})
}

// GateQuestion implements module.Rules.
func (t *target) GateQuestion(host string) module.GateQuestion {
	q := module.GateQuestion{Name: t.n.task.Gate}
	if q.Name != "" && t.n.isInRollingBlock() {
		q.Moment = module.Back
		if t.n.index < t.b.opening(t.n.block) {
			q.Moment = module.Leaving
		}
	}
	block := cmp.Or(t.n.guards, t.n).block
	rollsBack := block != nil && t.b.rollsBack(block)
	q.Repairs = t.b.isRollback() || rollsBack && t.e.earlierTerms().Of(block.Name, host).Suspect
	q.MayOpen = rollsBack || len(t.e.inherited()) > 0
	return q
}

// gateRole is the role for which the task asks its gates itself. It is 0 if the task's rolling block asks them.
func (t *target) gateRole(c *call) sitegate.Role {
	blockAsks := t.n.isInRollingBlock() && !t.n.isDelegated() && t.b.rb.Cluster != nil
	if c == nil || len(t.n.gates) == 0 || blockAsks {
		return 0
	}
	if t.n.drains() {
		return sitegate.Leaves
	}
	return sitegate.RoleOf(c.args)
}

// checkGates returns the first failure among the gates of the hosts that are about to leave service.
func (t *target) checkGates(ctx context.Context, c *call) error {
	if t.gateRole(c)&sitegate.Leaves == 0 {
		return nil
	}
	for _, host := range t.hosts {
		if err := sitegate.Ask(ctx, t, host.Name, module.Leaving); err != nil {
			return err
		}
	}
	return nil
}

// recheckClosedGates keeps a host in service while a gate that has stopped an earlier run is still closed on another host.
// asked says that a gate was asked, which may have taken time.
func (t *target) recheckClosedGates(ctx context.Context, c *call) (asked bool, err error) {
	leaves := c != nil && sitegate.RoleOf(c.args)&sitegate.Leaves != 0
	if !leaves || len(t.n.gates) == 0 || t.e.cfg.ClosedGates == nil || t.Cluster() == nil || t.b.isRollback() {
		return false, nil
	}
	if slices.ContainsFunc(t.listPendingUndos(), func(p pendingUndo) bool { return p.Undo.Host == t.Host().Name }) {
		return false, nil // The host's work has begun, and a gate must not keep it out of service.
	}
	closed, err := t.e.cfg.ClosedGates()
	for _, host := range lists.Without(t.Cluster().Nodes, t.Host().Name) {
		for _, gate := range t.n.gates {
			switch problem := gate.checkProblem(host); {
			case err != nil, t.AcceptPolicy().Allows(problem):
			case t.hasFailedAfterScript(gate, host) && !t.plansReturnOf(host):
				err = accept.Named(&module.Refusal{
					Host: host, Gate: "the gate " + problem.Subject, Saw: "the node is back, but the gate's after script has not succeeded",
					Want: "a node that is fully in service", Fix: "fix the cause, then run the script: pxrun release " + host,
				}, problem)
			case !slices.Contains(closed, problem.Name()):
			case t.e.limitAllows(host):
				asked = true
				err = sitegate.Ask(ctx, t, host, module.Back)
			default:
				err = refuseExcludedCheck(problem)
			}
		}
	}
	return asked, err
}

// planGatesAfterReturn asks the gates once the task's hosts are back. Like an after hook, that stays due until it succeeds.
func (t *target) planGatesAfterReturn(c *call, hasChanges bool, owed func(host string) bool) (changes []module.Change) {
	if t.gateRole(c)&sitegate.Returns == 0 {
		return nil
	}
	hosts := lists.Map(t.Gates(), func(g module.Gate) string { return g.Host })
	for _, h := range t.hosts {
		if !slices.Contains(hosts, h.Name) || !hasChanges && !owed(h.Name) {
			continue
		}
		changes = append(changes, module.Change{
			ID: h.Name + "/gates", Host: h.Name, Action: module.Run, Summary: "check the site's gates",
			Imperative: true, Asks: true, Hook: module.After,
			Apply: func(ctx context.Context, act module.Target) error {
				return module.Untouched(sitegate.Ask(ctx, act, h.Name, module.Back))
			},
		})
	}
	return changes
}

// drains reports whether the task takes the hosts of a rolling block out of service. Its module is then a module.Roller.
func (n *node) drains() bool {
	_, rolls := n.task.Module.(module.Roller)
	return rolls
}

// guestTag is the tag of the gate's guests, or "" if the gate has none or is switched off.
func (g gateCall) guestTag() string {
	task := g.n.task
	if task.KnownArgs == nil || !g.mayRunModule(g.n, g.n.spec.Name, g.Host().Name) {
		return ""
	}
	if selector, ok := task.KnownArgs(g.e.scope(g.b, g.n, &g.hosts[0], g.item, nil)).(sitegate.Selector); ok {
		return selector.GuestTag()
	}
	return ""
}

// ask checks the gate by planning its task. A gate whose on_failure is Continue only warns.
func (g gateCall) ask(ctx context.Context) error {
	limited, cancel := g.n.timeout(ctx)
	defer cancel()
	c, err := g.evaluate(limited)
	if c != nil {
		_, err = g.n.plan(limited, g.target, c)
	}
	err = cause(limited, err)
	if err != nil && ctx.Err() == nil && g.n.task.OnFailure == Continue {
		g.Warn(g.Host().Name, err.Error())
		return nil
	}
	return err
}

// evaluate returns nil if the gate is skipped, or cannot be evaluated.
func (g gateCall) evaluate(ctx context.Context) (*call, error) {
	host := &g.hosts[0]
	if g.n.task.NeedsFacts {
		_ = g.e.refreshFacts(ctx, g.b, host.Name) // That emits a warning, and an expression that needs the facts fails.
	}
	scope := g.e.scope(g.b, g.n, host, g.item, nil)
	g.e.gatherOtherFacts(ctx, g.b, g.n, scope)
	c := g.n.callOf(scope)
	switch {
	case c.problems.HasErrors():
		return nil, c.problems
	case c.unknown != "":
		return nil, errors.New(c.unknown)
	case c.skip != "":
		return nil, nil //nolint:nilnil // the condition is false
	}
	return c, nil
}

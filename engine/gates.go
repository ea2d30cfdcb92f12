package engine

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/module"
)

// A gate is a safety check of the site that must pass before a task continues, for example before a node is drained. Each
// gate is itself a task (type node), which is only planned: it passes if its plan has no error. t.n is the task of a target t.

// Gates implements module.Gated. It returns the site's own safety checks for this task, one for each gate, host and
// item. A gate whose on_failure is Continue only warns. One with invalid hosts or items always fails.
func (t *target) Gates() (all []module.Gate) {
	for _, task := range t.n.task.Gates {
		n := &node{task: task, spec: task.Module.Spec(), calls: map[callKey]*call{}}
		hosts, _, problems := t.e.hostsOf(t.b, n, Scope{})
		items, _, itemProblems := n.evaluateItems(Scope{})
		if problems = append(problems, itemProblems...); problems.HasErrors() {
			all = append(all, module.Gate{Name: task.Label, Host: t.Host().Name, Ask: func(context.Context) error { return problems }})
		}
		for _, host := range hosts {
			for _, item := range items {
				gateTarget := t.at(*t.b.host(host))
				gateTarget.n = n
				gateTarget.acts = false // a gate may only read
				all = append(all, module.Gate{Name: task.Label, Host: host, Ask: func(ctx context.Context) error {
					err := gateTarget.evaluateGate(ctx, item)
					if err != nil && ctx.Err() == nil && task.OnFailure == Continue {
						t.Warn(host, err.Error())
						return nil
					}
					return err
				}})
			}
		}
	}
	return all
}

func (n *node) needsGateCheck() bool { return n.drains() && len(n.task.Gates) > 0 }

// drains reports whether the task takes the hosts of a rolling block out of service. Its module is then a module.Roller.
func (n *node) drains() bool {
	_, rolls := n.task.Module.(module.Roller)
	return rolls
}

// checkGates returns the first failure among the gates of the host that is about to be drained. Only a drain task checks them here.
func (t *target) checkGates(ctx context.Context) error {
	if !t.n.needsGateCheck() {
		return nil
	}
	for _, gate := range t.Gates() {
		if gate.Host != t.Host().Name {
			continue
		}
		if err := gate.Ask(ctx); err != nil {
			return err
		}
	}
	return nil
}

// runCheckBlocks fails unless the `check` blocks written inside the task allow its changes. It does not ask the site's gates.
func (n *node) runCheckBlocks(ctx context.Context, t *target, c *call, changes []module.Change) error {
	return n.pass(ctx, t, c, changes)
}

// evaluateGate checks one gate by planning the gate's task. It returns nil if the gate passes or is skipped.
func (t *target) evaluateGate(ctx context.Context, item *Item) error {
	ctx, cancel := t.n.timeout(ctx)
	defer cancel()
	host := &t.hosts[0]
	if t.n.task.NeedsFacts {
		if k, err := t.e.links.get(ctx, t.b.rb.Site, host.Name); err == nil {
			_ = t.e.gather(ctx, k) // gather emits a warning, and an expression that needs the facts fails
		}
	}
	scope := t.e.scope(t.b, t.n, host, item, nil)
	t.e.gatherOtherFacts(ctx, t.b, t.n, scope)
	c := t.n.callOf(scope)
	switch {
	case c.problems.HasErrors():
		return c.problems
	case c.unknown != "":
		return errors.New(c.unknown)
	case c.skip != "":
		return nil
	}
	_, err := t.n.plan(ctx, t, c)
	return cause(ctx, err)
}

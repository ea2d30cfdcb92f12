package engine

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/module"
)

// Gates implements module.Gated.
func (t *target) Gates() (all []module.Gate) {
	for _, task := range t.n.task.Gates {
		n := &node{task: task, spec: task.Module.Spec(), calls: map[callKey]*call{}}
		hosts, _, problems := t.e.hostsOf(t.b, n, Scope{})
		items, _, more := n.evaluateItems(Scope{})
		if problems = append(problems, more...); problems.HasErrors() {
			all = append(all, module.Gate{Name: task.Label, Host: t.Host().Name, Ask: func(context.Context) error { return problems }})
		}
		for _, host := range hosts {
			for _, item := range items {
				asking := t.at(*t.b.host(host))
				asking.n, asking.acts = n, false
				all = append(all, module.Gate{Name: task.Label, Host: host, Ask: func(ctx context.Context) error {
					err := asking.evaluateGate(ctx, item)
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

// needsGateCheck reports whether the task takes its host out of service, and no rolling block has asked the gates for it.
func (n *node) needsGateCheck() bool { return n.drains() && len(n.task.Gates) > 0 }

func (n *node) drains() bool {
	_, rolls := n.task.Module.(module.Roller)
	return rolls
}

// checkGates asks the gates of such a task about its host.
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

// evaluateGate plans the target's task, which is a gate.
func (t *target) evaluateGate(ctx context.Context, item *Item) error {
	ctx, cancel := t.n.timeout(ctx)
	defer cancel()
	host := &t.hosts[0]
	if t.n.task.NeedsFacts {
		if k, err := t.e.links.get(ctx, t.b.rb.Site, host.Name); err == nil {
			_ = t.e.gather(ctx, k) // told as a warning; the expression that needs them fails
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

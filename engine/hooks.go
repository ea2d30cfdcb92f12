package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
)

// Hook is what another module does around the changes of a task, on each host where the task changes something. Where it changes
// nothing, nobody is asked and nothing is run, so that a second run finds nothing to do. What a hook fails with the task fails with.
type Hook struct {
	Name   string // `check "replicas"`
	Module module.Module
	Args   func(Scope) (any, *Unknown, diag.List)
	// Timeout is for one host; 0: the module's own limits only.
	Timeout time.Duration
}

// within bounds the hook's part of a task.
func (h *Hook) within(ctx context.Context) (context.Context, context.CancelFunc) {
	if h.Timeout <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeoutCause(ctx, h.Timeout, &TimeoutError{h.Timeout})
}

// hooks are all hooks of the task.
func (t *Task) hooks() []*Hook {
	return slices.DeleteFunc(append(slices.Clone(t.Checks), t.Before, t.After), func(h *Hook) bool { return h == nil })
}

// hookModule is the module of the task's before and after hooks, as which later tasks see them.
func (t *Task) hookModule() module.Module {
	return cmp.Or(t.Before, t.After, &Hook{Module: t.Module}).Module
}

// evaluateHooks makes the arguments of a task's hooks.
func (n *node) evaluateHooks(s Scope, c *call) {
	for _, h := range n.task.hooks() {
		args, unknown, problems := h.Args(s)
		c.problems = append(c.problems, problems...)
		if unknown != nil && c.unknown == "" {
			c.unknown = fmt.Sprintf("its %s %s", h.Name, unknown.Reason)
		}
		if c.hooks == nil {
			c.hooks = map[*Hook]any{}
		}
		c.hooks[h] = args
	}
}

// at is the target for one host of the task alone.
func (t *target) at(h inventory.Host) *target {
	return &target{e: t.e, b: t.b, n: t.n, hosts: []inventory.Host{h}, planned: t.planned, run: t.run, acts: t.acts, block: t.block, gates: t.gates}
}

// changing are the hosts of a target on which something is changed. A task for one host has that one, whomever it asks to act.
func (t *target) changing(changes []module.Change) []inventory.Host {
	if len(t.hosts) == 1 {
		return t.hosts
	}
	return slices.DeleteFunc(slices.Clone(t.hosts), func(h inventory.Host) bool {
		return !slices.ContainsFunc(changes, func(c module.Change) bool { return c.Host == h.Name })
	})
}

// runCheckBlocks asks the checks of a task that is going to change something. While planning, a check that is closed for now, or that
// looks at what will change first, is left to the run.
func (t *target) runCheckBlocks(ctx context.Context, asked *call, changes []module.Change) error {
	for _, h := range t.n.task.Checks {
		for _, host := range t.changing(changes) {
			before := len(t.gates.said())
			later, err := t.at(host).planHook(ctx, h, asked)
			if err != nil {
				return err
			}
			if len(later) > 0 && len(t.gates.said()) == before { // otherwise it has said itself why it is closed
				why := later[0].Predicted
				if later[0].Shown != "" {
					why += "; it will " + later[0].Shown
				}
				t.gates.add(GatePlan{Reading: module.Reading{Gate: h.Name}, Later: why})
			}
		}
	}
	return nil
}

func (t *target) planHook(ctx context.Context, h *Hook, asked *call) (changes []module.Change, err error) {
	ctx, cancel := h.within(ctx)
	defer cancel()
	err = guard(h.Module.Spec().Name, func() error {
		changes, err = h.Module.Plan(ctx, t, asked.hooks[h])
		return t.n.conceal(err)
	})
	return changes, cause(ctx, err)
}

// planPastHook plans a task. If that fails for lack of what its before hook may create, its changes are a forecast,
// and the run plans it again after the hook.
func (t *target) planPastHook(ctx context.Context, asked *call) ([]module.Change, error) {
	t.needsHook = false
	changes, err := t.planSettled(ctx, asked)
	if t.n.task.Before == nil || err == nil || len(awayOf(err)) > 0 || t.n.spec.Purpose != module.State || t.e.cfg.Compare {
		return changes, err
	}
	deferred, sheet := t.deferred, t.sheet // which has the task's claims already
	t.deferred, t.sheet = deferred.with(t.n.task.hookModule()), nil
	changes, still := t.n.plan(ctx, t, asked)
	t.deferred, t.sheet = deferred, sheet
	if t.needsHook = len(changes) > 0; !t.needsHook {
		return nil, cmp.Or(still, err)
	}
	for i := range changes {
		changes[i].Predicted = "prerequisites are missing, but the task's \"before\" hook may create them"
		changes[i].Code = ""
	}
	return changes, nil
}

// enclose returns what precedes and what follows a task's changes: its own hooks, and outside of those, its gates.
func (t *target) enclose(
	ctx context.Context, asked *call, changes []module.Change, owed func(host string) bool,
) (before, after []module.Change, err error) {
	if before, after, err = t.around(ctx, asked, changes, owed); err != nil {
		return nil, nil, err
	}
	hasChanges := len(changes) > 0
	gatesBefore, gatesAfter, err := t.planGateScripts(ctx, hasChanges)
	return slices.Concat(gatesBefore, before), slices.Concat(after, gatesAfter, t.planGatesAfterReturn(asked, hasChanges, owed)), err
}

// around makes what the hooks of a task do before and after its changes. owed are hosts that were changed earlier in the run and
// for which what comes afterwards has not been done yet.
func (t *target) around(
	ctx context.Context, asked *call, changes []module.Change, owed func(host string) bool,
) (before, after []module.Change, err error) {
	if t.n.task.Before == nil && t.n.task.After == nil {
		return nil, nil, nil
	}
	var begun []inventory.Host
	if len(changes) > 0 {
		begun = t.changing(changes)
	}
	ended := slices.DeleteFunc(slices.Clone(t.hosts), func(h inventory.Host) bool {
		return !owed(h.Name) && !t.isAfterHookPending(asked, h.Name) &&
			!slices.ContainsFunc(begun, func(b inventory.Host) bool { return b.Name == h.Name })
	})
	if before, err = t.hookChanges(ctx, asked, t.n.task.Before, begun, module.Before); err != nil {
		return nil, nil, err
	}
	if t.needsHook && len(before) > 0 {
		before[len(before)-1].Invalidates = func() bool { return true }
	}
	after, err = t.hookChanges(ctx, asked, t.n.task.After, ended, module.After)
	return before, after, err
}

func (t *target) hookChanges(ctx context.Context, asked *call, h *Hook, hosts []inventory.Host, side module.Hook) ([]module.Change, error) {
	if h == nil {
		return nil, nil
	}
	var all []module.Change
	for _, host := range hosts {
		changes, err := t.at(host).planHook(ctx, h, asked)
		if err != nil {
			return nil, err
		}
		for _, c := range changes {
			apply := c.Apply
			c.ID += "/" + string(side)
			if asked.item != "" {
				c.ID += "[" + asked.item + "]"
			}
			c.Summary, c.Host, c.Hook = h.Name+": "+c.Summary, host.Name, side
			if c.Shown != "" {
				c.Shown = h.Name + ": " + c.Shown
			}
			c.Imperative, c.Predicted = true, "" // it stands and falls with the changes of the task
			c.Apply = func(ctx context.Context, t module.Target) error {
				ctx, cancel := h.within(ctx)
				defer cancel()
				whole := t.(*target)
				act := whole.at(host)
				act.asked, act.side = whole.asked, side
				return cause(ctx, apply(ctx, act))
			}
			all = append(all, c)
		}
	}
	return all, nil
}

// owes reports whether a host was changed by a task, in this process or an earlier one, that has not done yet what it does afterwards.
func (r *run) owes(n *node) func(host string) bool {
	return func(host string) bool {
		r.mu.Lock()
		due, known := r.owed[event.Owed{Step: n.task.Path, Host: host}]
		r.mu.Unlock()
		return due || !known && r.e.hookLeftBy(n, host) != ""
	}
}

// owedBefore is the same as an earlier process of the run has left it.
func (e *Engine) owedBefore(n *node) func(host string) bool {
	return func(host string) bool {
		if run := e.hookLeftBy(n, host); run != "" {
			what := "the \"after\" hook"
			if n.task.After == nil {
				what = "the check of the gates"
			}
			e.tell(context.Background(), n.task.Path, host, event.Warning{Text: what + " is still pending: run " + run + " did not complete it"})
			return true
		}
		return e.cfg.Past != nil && slices.Contains(e.cfg.Past.Owed, event.Owed{Step: n.task.Path, Host: host})
	}
}

// hookLeftBy is the earlier run that left the task's after hook due on a host, or "".
func (e *Engine) hookLeftBy(n *node, host string) string {
	if n.task.After == nil && len(n.gates) == 0 || e.cfg.DueHooks == nil {
		return ""
	}
	return e.cfg.DueHooks()[event.Owed{Step: n.task.Path, Host: host}]
}

// owe notes that a task is about to change a host, or has done what it does afterwards. Only the latter settles it.
func (r *run) owe(n *node, c module.Change, done bool) {
	if n.task.After == nil || done != (c.Hook == module.After) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.owed[event.Owed{Step: n.task.Path, Host: c.Host}] = !done
}

// gateLog collects what gates said while a task was planned.
type gateLog struct {
	mu  sync.Mutex
	all []GatePlan
}

// add is of no effect without a log: a run tells by events alone.
func (l *gateLog) add(g GatePlan) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, g)
}

func (l *gateLog) said() []GatePlan {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all
}

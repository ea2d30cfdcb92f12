package engine

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// The target is each of its own groups, so reaching one allocates nothing.

func (t *target) Rules() module.Rules     { return t }
func (t *target) Tasks() module.Tasks     { return t }
func (t *target) Memory() module.Memory   { return t }
func (t *target) Output() module.Output   { return t }
func (t *target) Outside() module.Outside { return t }
func (t *target) Upgrade() module.Upgrade { return t }
func (t *target) Undos() undo.Keeper      { return t }

// TaskHosts are the names of all hosts of the task.
func (t *target) TaskHosts() []string {
	t.n.mu.Lock()
	defer t.n.mu.Unlock()
	return slices.Clone(t.n.hosts)
}

// Performing reports whether the plan is being carried out.
func (t *target) Performing() bool { return t.run != nil }

// Tell reports a result, unless the task's output is to be withheld.
func (t *target) Tell(host, text string) {
	if !t.n.task.Sensitive {
		t.e.tell(context.Background(), t.n.task.Path, host, event.Note{Text: text, Result: true})
	}
}

// Echo implements module.Output.
func (t *target) Echo(host string, stdout, stderr []byte) {
	if t.silent || t.n.task.Sensitive || !t.n.task.ShowsReads {
		return
	}
	for _, o := range []event.Output{{Stream: "stdout", Line: string(stdout)}, {Stream: "stderr", Line: string(stderr)}} {
		if o.Line != "" {
			o.Line = strings.TrimSuffix(o.Line, "\n")
			t.e.tell(context.Background(), t.n.task.Path, host, o)
		}
	}
}

// GoOn is why nothing more may be begun on a host.
func (t *target) GoOn(ctx context.Context, host string) error {
	if t.run == nil {
		return nil
	}
	if err := t.run.stopped(); err != nil {
		return err
	}
	return t.run.confirm(ctx, host)
}

// WallTime implements module.Target.
func (t *target) WallTime() time.Time {
	if wall := t.e.cfg.Clock.Wall; wall != nil {
		return wall()
	}
	return time.Now()
}

// HasCondition implements module.Tasks.
func (t *target) HasCondition() bool { return t.n.task.When != nil }

// Situation implements module.Target.
func (t *target) Situation() module.Situation {
	s := module.Situation{
		Beside: t.beside, Deferred: t.deferred.names, DeferredEffects: t.deferred.effects,
		Rehearsal: t.e.cfg.Rehearsal, Comparing: t.e.cfg.Compare, Step: t.key.step,
		Urgent: t.e.cfg.Urgent, OtherClusters: t.e.cfg.OtherClusters, Elapsed: t.e.cfg.Clock.Now().Sub(t.e.cfg.Began),
	}
	if t.key.item != "" {
		s.Step += "[" + t.key.item + "]"
	}
	known := t.e.saved
	if t.run != nil {
		known = t.run.approved
	}
	if h := known[t.key]; h != nil {
		s.Approved = h.Changes
	}
	return s
}

// AcceptPolicy implements module.Rules.
func (t *target) AcceptPolicy() checks.Policy {
	if c := t.Cluster(); c != nil {
		policy := checks.PolicyOf(t.e.cfg.Accepted, c.Name).Observed(t.e.accepted.noteMatch)
		for _, o := range t.b.offline {
			policy = policy.Skipping(o.name, o.excuse)
		}
		return policy
	}
	return checks.PolicyOf(t.e.cfg.Accepted, t.Host().Cluster).Observed(t.e.accepted.noteMatch)
}

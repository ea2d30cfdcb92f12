package engine

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

var (
	_ module.Companions = (*target)(nil)
	_ module.Teller     = (*target)(nil)
	_ module.Echoer     = (*target)(nil)
	_ module.Guarded    = (*target)(nil)
	_ module.Phased     = (*target)(nil)
	_ module.Situated   = (*target)(nil)
)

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

// Echo implements module.Echoer.
func (t *target) Echo(host string, stdout, stderr []byte) {
	if t.n.task.Sensitive || !t.n.task.ShowsReads {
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

// WallTime implements module.WallClock.
func (t *target) WallTime() time.Time {
	if wall := t.e.cfg.Clock.Wall; wall != nil {
		return wall()
	}
	return time.Now()
}

// Situation implements module.Situated.
func (t *target) Situation() module.Situation {
	s := module.Situation{
		Beside: t.beside, Deferred: t.deferred.names,
		Rehearsal: t.e.cfg.Rehearsal, Comparing: t.e.cfg.Compare, Step: t.key.step,
		Urgent: t.e.cfg.Urgent, Elapsed: t.e.cfg.Clock.Now().Sub(t.e.cfg.Began),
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

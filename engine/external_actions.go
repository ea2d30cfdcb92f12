package engine

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/loopback"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/preview"
)

// Modules and scripts reach other systems through an outside.Door, which this file implements. It writes each action that
// may change something to the journal, and keeps plans and rehearsals from performing it. There are two entry points:
// target.Send for an action within a task, and Series.Send for one that a Lua script performs between tasks.
//
// A rehearsal is a whole run that is confined to its simulated hosts. Unlike a plan, it skips even the actions that only read.
// Any other run on simulated hosts skips the requests that may change a server, such as the load balancer of the real nodes.

// outsideLog lists the run's external actions, such as HTTP requests and messages, which do not go to its hosts. sent
// has the actions that were performed, and skipped those that a simulation has left out.
type outsideLog struct {
	begun atomic.Int64 // numbers the actions, to make their change IDs unique

	mu            sync.Mutex
	sent, skipped []outside.Entry
}

// add counts an entry in one of the two lists.
func (l *outsideLog) add(list *[]outside.Entry, entry outside.Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(*list, func(e outside.Entry) bool { return e.Step == entry.Step && e.What == entry.What })
	if i < 0 {
		*list = append(*list, entry)
		return
	}
	(*list)[i].Count += entry.Count
}

func (l *outsideLog) lists() (sent, skipped []outside.Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.sent), slices.Clone(l.skipped)
}

// LeaveOut reports whether an external action must be skipped because the run is a rehearsal. If so, it adds the
// description what to the run's summary. step is "" if the action belongs to no task.
func (e *Engine) LeaveOut(step, what string) bool {
	if e.cfg.Rehearsal {
		e.outside.add(&e.outside.skipped, outside.Entry{Step: step, What: what})
	}
	return e.cfg.Rehearsal
}

// withholds reports whether an action is skipped because the hosts are simulated. A server on this machine counts as a mock.
func (e *Engine) withholds(a outside.Action, planning bool) bool {
	changesServer := a.Kind == outside.Request && !a.Reads && !loopback.Is((&url.URL{Host: a.To}).Hostname())
	return e.cfg.Rehearsal || e.cfg.Simulated && changesServer && !planning
}

// LeaveOut implements outside.Door. It also skips the work that follows a skipped action of the task.
func (t *target) LeaveOut(what string) bool {
	skips := t.e.cfg.Rehearsal || t.Incomplete()
	if skips {
		t.listAsSkipped(what)
	}
	return skips
}

func (t *target) listAsSkipped(what string) {
	t.e.outside.add(&t.e.outside.skipped, outside.Entry{Step: t.n.task.Path, What: what})
}

// Incomplete implements outside.Door. It reports whether a simulation has skipped an external action of this task.
func (t *target) Incomplete() bool {
	_, skipped := t.e.outside.lists()
	return slices.ContainsFunc(skipped, func(e outside.Entry) bool { return e.Step == t.n.task.Path })
}

// Send implements outside.Door.
func (t *target) Send(ctx context.Context, a outside.Action, send func(context.Context) error) error {
	planning := t.isPlanning() || t.e.cfg.Command == "plan"
	switch {
	case t.e.withholds(a, planning):
		t.listAsSkipped(a.String())
		return &outside.LeftOutError{Door: t}
	case a.Reads: // The action changes nothing, so it needs no journal entry.
		return send(ctx)
	case planning:
		return fmt.Errorf("a plan does not %s", a)
	}
	c := outsideChange(t.Host().Name, a)
	c.Summary = a.String()
	c.ID += fmt.Sprintf("-%d", t.e.outside.begun.Add(1)) // a script may have several under way
	return t.run.sendExternal(ctx, t.n, c, a, send)
}

func outsideChange(host string, a outside.Action) module.Change {
	return module.Change{
		ID: a.To + "/" + a.Name, Host: host, Action: module.Run, Summary: a.Summary, Imperative: true,
	}
}

// sendExternal writes an external action to the journal, and then performs it. It needs no lease, because a run may
// have to report that the nodes are down.
func (r *run) sendExternal(ctx context.Context, n *node, c module.Change, a outside.Action, send func(context.Context) error) error {
	if err := r.announce(ctx, n, c.Host, event.ChangeStarted{Change: c, Outside: a.Kind}); err != nil {
		return err
	}
	began := r.e.cfg.Clock.Now()
	err := send(ctx)
	wasNeverSent := a.NeverLeft(err)
	done := event.ChangeDone{ID: c.ID, Duration: r.e.cfg.Clock.Now().Sub(began), Outside: a.Kind, Untouched: wasNeverSent}
	if err != nil {
		done.Error = n.conceal(err).Error()
	}
	if !wasNeverSent {
		r.e.outside.add(&r.e.outside.sent, outside.Entry{Step: n.task.Path, Kind: a.Kind, What: a.String(), Count: 1})
	}
	r.e.tell(context.WithoutCancel(ctx), n.task.Path, c.Host, done)
	return err
}

// Send performs a script's external action as a task, with the destination in place of a host.
// The callback approve sees the task's plan first, and may reject it. A failure is returned to the script, and
// does not fail the series.
func (s *Series) Send(ctx context.Context, path string, a outside.Action, approve Look, send func(context.Context) error) error {
	door := s.ownTarget()
	if s.e.withholds(a, s.previews) {
		return door.Send(ctx, a, send)
	}
	c := outsideChange(a.To, a)
	if a.Kind == outside.Message {
		c.Volatile = c.Summary // A message such as "disk 81% full" differs every time.
	}
	task := TaskPlan{Step: path, Module: a.Name, Hosts: []HostPlan{{Host: a.To, Changes: []module.Change{c}}}}
	if a.Kind == outside.Request {
		task.Module = "http"
	}
	if s.previews { // The script is only being planned.
		s.AddPlanned(task)
		if !a.Kind.Informs() { // Unlike a mere report, the action may have effects that the plan cannot know.
			preview.Skip(ctx, preview.Effect{}) // Note that the plan has left the action out.
		}
		return nil
	}
	p := s.Planned() // Only its header is used: the approval is about this one task.
	p.Tasks = []TaskPlan{task}
	if err := approve(ctx, p); err != nil {
		return err
	}
	if err := door.run.interruption(ctx); err != nil { // The run may have been stopped meanwhile.
		return err
	}
	placeholder := &node{task: &Task{Path: path}} // It gives the events their step.
	return s.runWithTaskEvents(ctx, task, func() error { return door.run.sendExternal(ctx, placeholder, c, a, send) })
}

// runWithTaskEvents calls perform, and emits the start and end events of a task around the call.
func (s *Series) runWithTaskEvents(ctx context.Context, task TaskPlan, perform func() error) error {
	s.mu.Lock()
	s.tasks++
	index := s.tasks
	s.mu.Unlock()
	ctx = context.WithoutCancel(ctx)
	place, began := task.Hosts[0].Host, s.e.cfg.Clock.Now()
	s.e.tell(ctx, task.Step, noHost, event.StepStarted{Index: index, Module: task.Module, Hosts: []string{place}})
	err := perform()
	done := event.HostDone{Status: event.Changed, Changed: 1, Duration: s.e.cfg.Clock.Now().Sub(began)}
	if err != nil {
		done.Status, done.Changed, done.Error = statusOf(err), 0, err.Error()
	}
	s.e.tell(ctx, task.Step, place, done)
	s.e.tell(ctx, task.Step, noHost, event.StepDone{Status: done.Status, Duration: done.Duration})
	return err
}

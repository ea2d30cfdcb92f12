package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc"
)

// Series is a run whose tasks nobody knows beforehand: a script decides on each when its turn comes. They are planned and
// performed as those of a runbook are, each as soon as it is there, and several at once if they come at once. In a
// preview nothing is performed.
type Series struct {
	e     *Engine
	rb    Runbook // without steps
	began time.Time
	state *state
	stop  *stopper
	work  context.Context // ends when what is under way must
	going context.Context // ends when nothing new may begin
	close func()

	previews bool
	// afterStop is nil unless AfterStop was called.
	afterStop func(*Series)

	holding chan struct{} // one lease is taken at a time
	leases  heldLeases
	release []func()
	users   atomic.Int32 // tasks that rely on the leases

	mu      sync.Mutex
	tasks   int
	done    []Step
	dropped map[string]string
	steps   []event.StepSummary
	refused module.Refusals
	plan    Plan
	planned []module.Planned // in a preview: what would have been done by now
}

// Look sees what a task is going to do before it is done, if that is anything. An error keeps it from being done.
type Look func(ctx context.Context, p *Plan) error

// Begin starts a series; End must follow. Steps of the runbook are passed over. With the command "plan" it is a preview.
func (e *Engine) Begin(ctx context.Context, rb *Runbook) *Series {
	if e.cfg.Command == "plan" {
		return e.Preview(ctx, rb)
	}
	s := e.newSeries(ctx, rb)
	e.tellUnknown(ctx)
	if e.cfg.Edited { // This process may end before it calls the edited runbook.
		e.tell(ctx, "", "", progress.Chosen{Edited: true})
	}
	return s
}

func (e *Engine) newSeries(ctx context.Context, rb *Runbook) *Series {
	s := &Series{
		e: e, rb: *rb, began: e.cfg.Clock.Now(), state: e.newState(), stop: newStopper(), leases: heldLeases{}, dropped: map[string]string{},
		plan: Plan{Format: PlanFormat, Created: e.cfg.Clock.Now(), Runbook: rb.Name, Source: e.cfg.Source, key: e.cfg.PlanKey},
	}
	s.rb.Steps = nil
	s.holding = make(chan struct{}, 1)
	started := event.RunStarted{Command: e.cfg.Command, Runbook: rb.Name, Script: true}
	if rb.Cluster != nil {
		s.plan.Cluster = rb.Cluster.Name
		started.Cluster, started.Hosts = rb.Cluster.Name, rb.Cluster.Nodes
	} else {
		for _, h := range rb.Site.Hosts {
			started.Hosts = append(started.Hosts, h.Name)
		}
	}
	if !e.opened {
		e.opened = true
		e.tell(ctx, "", "", started)
		e.initPackagePins(ctx)
	}

	work, cancel := context.WithCancelCause(ctx)
	watching, endWatch := context.WithCancel(ctx)
	going, stopped := s.stop.untilStopped(work)
	var beside conc.WaitGroup
	if e.cfg.Interrupts != nil {
		beside.Go(func() { e.watch(watching, s.stop, cancel) })
	}
	s.work, s.going = work, going
	s.close = func() {
		stopped()
		endWatch()
		beside.Wait()
		cancel(nil)
	}
	return s
}

func (s *Series) bookOf(steps []Step) (*book, diag.List) {
	rb := s.rb
	rb.Steps = steps
	return s.e.readBook(&rb)
}

// Context ends when nothing new may begin: after an interrupt, or when the lease is lost. Its cause says why.
func (s *Series) Context() context.Context { return s.going }

// Planned is all that was planned so far, in a preview.
func (s *Series) Planned() *Plan {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.plan
	p.Tasks = slices.Clone(p.Tasks)
	return &p
}

// AddPlanned adds something to the plan that the script would do without a module.
func (s *Series) AddPlanned(t TaskPlan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.plan.Tasks = append(s.plan.Tasks, t)
}

// Target is for reads of whoever decides on the tasks. Nothing of what it reads is remembered.
func (s *Series) Target() module.Target { return s.ownTarget() }

// ownTarget is the script's own target, outside any task.
func (s *Series) ownTarget() *looking {
	b, _ := s.bookOf(nil) // it has no steps that could be wrong
	n := &node{task: &Task{Name: s.rb.Name}, spec: module.Spec{Name: s.rb.Name}}
	return &looking{target{e: s.e, b: b, n: n, run: s.e.newRun(b, s.stop, s.state)}}
}

// looking is a target for a script that looks again and again.
type looking struct{ target }

func (t *looking) Conn(ctx context.Context, host string) (transport.Conn, error) {
	k, err := t.link(ctx, host)
	if err != nil {
		return nil, err
	}
	raw, _ := k.conns()
	return transport.ReadOnly(unclosed{raw}), nil
}

// Forget lets later tasks not build on what earlier ones would have done, in a preview.
func (s *Series) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.planned = nil
}

// Do plans steps, mostly one task, shows the plan, performs it and proves that it holds. The paths of tasks must be the only ones of
// their names. If something cannot be planned for one of its hosts, nothing is done on any. When ctx ends, the change under way is
// finished, as after an interrupt, and the series may go on. The error is nil only if everything was done; in a preview,
// if it could be. The result is that of the task; of several only whether they changed anything.
func (s *Series) Do(ctx context.Context, steps []Step, look Look) (TaskResult, error) {
	b, problems := s.bookOf(steps)
	if problems.HasErrors() {
		return TaskResult{}, problems
	}
	s.mu.Lock()
	b.before = s.tasks
	s.tasks += len(b.nodes)
	s.done = append(s.done, steps...)
	earlier := slices.Clone(s.planned)
	s.mu.Unlock()
	s.e.bindToCall(b, replay.CallOf(ctx))
	if mayReusePath := s.e.cfg.Past != nil && b.past == nil; mayReusePath && b.resumesByJournal() && !s.previews {
		s.e.tell(context.WithoutCancel(ctx), "", "", progress.Chosen{NewCall: b.scriptCall.RunbookPath()})
	}

	stop, release := s.until(ctx)
	defer release()
	going, stopped := stop.untilStopped(s.work)
	defer stopped()
	if err := stop.stopped(); err != nil {
		return TaskResult{}, err
	}
	found, p, err := s.look(going, b, earlier)
	if err != nil {
		return TaskResult{}, err
	}
	err = notBegun(p)
	if s.previews {
		if err == nil && !p.Empty() {
			preview.Skip(ctx, p.effect(s.rb.Site))
		}
		if preview.Of(ctx) != nil {
			preview.Planned(ctx, previewedTasks(b, p))
		}
		return found, err
	}
	if err == nil {
		if late := s.checkScheduleWindow(b); late != nil {
			return TaskResult{}, late
		}
	}
	r, result := s.e.newRun(b, stop, s.state), TaskResult{}
	if err == nil {
		result, err = s.perform(going, r, p, found, look)
		r.writeBaselines(s.work)
	}
	if err != nil && b.resumesByJournal() {
		r.checkFinishedWork(s.work)
	}
	sum := r.summary(p, err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.steps = append(s.steps, sum.Steps...)
	s.refused = append(s.refused, sum.Refused...)
	maps.Copy(s.dropped, r.dropped)
	return result, err
}

// until makes the stopper of one task: it stops with the series, and when ctx ends.
func (s *Series) until(ctx context.Context) (own *stopper, release func()) {
	own = stopperWithin(s.stop.waits)
	if ctx.Err() != nil {
		own.stop(context.Cause(ctx))
	}
	if err := s.stop.stopped(); err != nil {
		own.stop(err)
	}
	var beside conc.WaitGroup
	beside.Go(func() {
		select {
		case <-s.going.Done():
			own.stop(context.Cause(s.going)) // its waits end with those of the series
			return
		case <-ctx.Done():
			own.stop(context.Cause(ctx))
		case <-own.waits.Done():
			return
		}
		if s.e.cfg.Clock.Sleep(own.waits, s.e.cfg.Grace) == nil {
			own.endWaits(fmt.Errorf("%w: stopped waiting after %s", context.Cause(ctx), humanize.Span(s.e.cfg.Grace)))
		}
	})
	return own, func() {
		own.endWaits(nil)
		beside.Wait()
	}
}

// planBook plans b as if the earlier changes had been made, and also returns the changes that b adds.
func (s *Series) planBook(going context.Context, b *book, earlier []module.Planned) (*planner, []module.Planned) {
	s.e.links.anew() // time has passed, and the script may have changed something in its own way
	s.e.reach(going, b)
	s.e.leaveOutOffline(going, b)
	p := s.e.newPlanner(b, &Plan{Format: PlanFormat, Created: s.e.cfg.Clock.Now(), Runbook: s.rb.Name, Cluster: s.plan.Cluster, Source: s.plan.Source}, nil)
	planned := p.steps(going, b.rb.Steps, earlier, nil)[len(earlier):]
	return p, planned
}

// look plans a book. The result is that of a task which has nothing to do, or would change something.
func (s *Series) look(going context.Context, b *book, earlier []module.Planned) (TaskResult, *Plan, error) {
	p, planned := s.planBook(going, b, earlier)
	p.addOffline()
	if s.previews || p.plan.changeCount() > 1 { // the host judges a lone change anyway, before it is made
		p.runLateChecks(going)
	}
	switch {
	case going.Err() != nil:
		return TaskResult{}, nil, context.Cause(going)
	case p.problems.HasErrors():
		return TaskResult{}, nil, p.problems
	}
	if s.previews {
		s.mu.Lock()
		s.plan.Tasks, s.plan.Blocks = append(s.plan.Tasks, p.plan.Tasks...), append(s.plan.Blocks, p.plan.Blocks...)
		s.plan.Offline = lists.AppendNew(s.plan.Offline, p.plan.Offline...)
		s.plan.Conditional = p.plan.Conditional
		s.planned = append(s.planned, planned...)
		s.mu.Unlock()
	}
	found := TaskResult{Status: event.OK}
	if len(b.nodes) == 1 {
		found = p.results.all()[b.nodes[0].task.Name]
	}
	if !p.plan.Empty() {
		found = TaskResult{Status: event.Changed, Changed: true}
	}
	return found, p.plan, b.rejectLateDoubt()
}

func (s *Series) perform(going context.Context, r *run, p *Plan, found TaskResult, look Look) (TaskResult, error) {
	if err := r.recordChoices(s.work, false); err != nil {
		return TaskResult{}, err
	}
	if p.Empty() && len(found.Hosts) > 0 {
		r.printPlannedValues(s.work, p)
		r.asWanted(s.work, r.b.nodes[0], found)
		return found, nil
	}
	if !p.Empty() {
		if err := look(going, p); err != nil {
			return TaskResult{}, err
		}
		s.users.Add(1)
		defer s.users.Add(-1)
		lease, err := s.hold(going, r.b)
		if err != nil {
			return TaskResult{}, err
		}
		r.lease, r.unlock = lease, func() func() error { return s.releaseIdleLeases(going, r) }
	}
	r.approved = approve(p)
	r.courses = p.Blocks
	s.e.approvePackages(s.work, r.b)
	forgetPlannedHosts(r.b.nodes)
	r.steps(s.work, r.b.rb.Steps, nil)
	r.undos.resolveRunbookUndos(s.work)
	return r.whole(), r.failed()
}

// whole is the result of the only task, or of all together.
func (r *run) whole() TaskResult {
	results := r.results.all()
	if len(r.b.nodes) == 1 {
		return results[r.b.nodes[0].task.Name]
	}
	all := TaskResult{Status: event.Skipped}
	for _, one := range results {
		all.Changed, all.Failed, all.Status = all.Changed || one.Changed, all.Failed || one.Failed, worse(all.Status, one.Status)
	}
	return all
}

// notBegunError is a task that could not be planned for all of its hosts.
type notBegunError struct {
	*BlockedError
	plan *Plan
}

func notBegun(p *Plan) error {
	if blocked, ok := errors.AsType[*BlockedError](p.Blocked()); ok {
		return &notBegunError{blocked, p}
	}
	return nil
}

func (e *notBegunError) Error() string {
	if len(e.plan.Tasks) > 1 {
		return e.BlockedError.Error()
	}
	var lines []string
	for _, h := range e.plan.Tasks[0].Hosts {
		if h.Error == "" {
			continue
		}
		if text := h.Error; strings.HasPrefix(text, h.Host+": ") {
			lines = append(lines, text)
		} else {
			lines = append(lines, h.Host+": "+text)
		}
	}
	return strings.Join(lines, "\n")
}

// Unwrap gives the problem of the plan.
func (e *notBegunError) Unwrap() error { return e.BlockedError }

// asWanted tells of a task that has nothing to do: its hosts were read a moment ago, so nobody is asked again.
func (r *run) asWanted(ctx context.Context, n *node, found TaskResult) {
	hosts := slices.Sorted(maps.Keys(found.Hosts))
	_ = r.undos.dropRevertedEarlier(ctx, n, hosts, nil) // the list stays longer than it must be
	rec := r.records[n.index]
	rec.begin(r.e.cfg.Clock.Now())
	r.e.tell(ctx, n.task.Path, "", event.StepStarted{Index: r.b.before + n.index + 1, Module: n.spec.Name, Hosts: n.hosts})
	ended := make(map[string]*outcome, len(hosts))
	for host, result := range found.Hosts {
		ended[host] = &outcome{status: result.Status, result: result}
	}
	r.conclude(ctx, n, ended, nil, false)
}

// failed is why not everything was done. Hosts with the same reason stand together.
func (r *run) failed() error {
	var errs []error
	hosts := map[string][]string{}
	for _, rec := range r.records {
		rec.mu.Lock()
		for _, host := range slices.Sorted(maps.Keys(rec.outcomes)) {
			o := rec.outcomes[host]
			if o.err == nil || o.status == event.NotRun || o.handled != "" {
				continue
			}
			if hosts[o.err.Error()] == nil {
				errs = append(errs, o.err)
			}
			hosts[o.err.Error()] = append(hosts[o.err.Error()], host)
		}
		rec.mu.Unlock()
	}
	for i, err := range errs {
		errs[i] = fmt.Errorf("%s: %w", strings.Join(hosts[err.Error()], ", "), err)
	}
	if len(errs) == 0 && r.failure != nil {
		return r.failure
	}
	if len(errs) == 0 {
		return r.stopped()
	}
	return errors.Join(errs...)
}

// End ends the series: after an interrupt it cancels what is safe. failed is why whoever decides on the tasks has given
// up; nil if all went well. The summary tells of every task; the error is nil only if everything was done.
func (s *Series) End(ctx context.Context, failed error) (event.Summary, error) {
	b, _ := s.bookOf(s.done)
	if b == nil { // two tasks of one name
		b, _ = s.bookOf(nil)
	}
	r := s.e.newRun(b, s.stop, s.state)
	r.dropped = s.dropped
	if errors.Is(s.stop.stopped(), ErrInterrupted) && s.stop.interrupts() == 1 {
		r.undos.revertSafeChanges(s.work, r.undos.isSafeToRevert)
	}
	failed = s.resolveScriptUndos(r, failed)
	if !s.previews {
		r.closeGuests(s.work, failed, len(s.leases) > 0 || s.e.cfg.Locker == nil)
	}
	s.giveBack()
	s.close()
	sum := r.summary(&Plan{}, nil)
	sum.Steps = s.steps
	status, err := r.verdict(ctx, sum, failed)
	r.suggestPlace(ctx, status, sum.Steps)
	if s.previews {
		for _, t := range s.plan.Tasks {
			for _, h := range t.Hosts {
				status = worse(status, h.status())
			}
		}
	}
	if isFailure(status) {
		sum.Refused = append(sum.Refused, s.refused...)
	}
	if err != nil {
		s.readAfterStop(ctx)
	}
	sum.Remedy, sum.TasksDone = s.e.remedyOfRun(sum, status, err), areTasksDone(err)
	told := s.e.end(ctx, event.RunDone{Status: status, Summary: sum, Reason: endReason(err), Duration: s.e.cfg.Clock.Now().Sub(s.began)})
	return sum, errors.Join(err, told)
}

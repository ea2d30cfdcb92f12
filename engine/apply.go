package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/sourcegraph/conc"
)

// releaseWithin bounds giving back a lease, and taking back temporary changes, at the end of a run.
const releaseWithin = 30 * time.Second

// Apply performs a plan that this engine made. Every task is planned anew right before it acts; a change that the plan
// did not announce is refused. The error is nil only if everything was done. The summary is complete in any case: it
// tells of every task and host what was and what was not done.
func (e *Engine) Apply(ctx context.Context, rb *Runbook, p *Plan) (event.Summary, error) {
	if err := resume.RejectDoubts(p.Resume); err != nil {
		return event.Summary{}, err
	}
	start := e.cfg.Clock.Now()
	b, problems := e.open(ctx, rb)
	if problems.HasErrors() {
		return event.Summary{}, problems
	}
	r := e.newRun(b, newStopper(), e.newState())
	r.plan, r.approved = p, approve(p)
	r.courses = p.Blocks
	err := p.Blocked()
	if unrecorded := r.recordChoices(ctx, err != nil); unrecorded != nil {
		err = unrecorded
	}
	if blocked, ok := errors.AsType[*BlockedError](err); ok && r.rollback.startForBlockedPlan(ctx, p) {
		r.fail(blocked.Status, reason(err)) // no step of that plan begins
		err = nil
	}
	if err == nil {
		err = r.perform(ctx, p)
	}
	if b.rb.rescue && len(r.rollback.secondRuns) == 0 {
		r.rollback.recordEnd(ctx, err)
	}
	s := r.summary(p, err)
	status, err := r.verdict(ctx, s, err)
	r.suggestPlace(ctx, status, s.Steps)
	if err != nil {
		r.checkFinishedWork(ctx)
	}
	status, err = r.rollback.completeSummary(&s, status, err)
	s.Remedy, s.TasksDone = e.remedyOfRun(s, status, err), areTasksDone(err)
	told := e.end(ctx, event.RunDone{Status: status, Summary: s, Reason: endReason(err), Duration: e.cfg.Clock.Now().Sub(start)})
	return s, errors.Join(err, told)
}

// verdict is how the run ended as a whole. A run that was interrupted is never a success.
func (r *run) verdict(ctx context.Context, s event.Summary, err error) (event.Status, error) {
	status := event.OK
	if _, requests := outside.Count(s.Sent); requests > 0 {
		status = event.Changed
	}
	for _, step := range s.Steps {
		status = worse(status, step.Status)
	}
	if blocked, ok := errors.AsType[*BlockedError](err); ok && !r.e.isHandingOver() {
		return blocked.Status, err
	}
	if r.interrupts() > 0 || ctx.Err() != nil || r.e.isHandingOver() && err != nil {
		return event.Cancelled, &RunError{Status: event.Cancelled, Reason: "the run was interrupted"}
	}
	ended, _ := errors.AsType[*RunError](err)
	isPostponed := ended != nil && ended.postponed && !isFailure(status)
	if down := r.e.verdict.failure(); down != nil && (err == nil || isPostponed) {
		return event.Failed, down
	}
	if unpatched := r.e.unpatched.failure(); unpatched != nil && isPostponed {
		unpatched.Reason += ". " + ended.Reason
		return event.Failed, unpatched
	}
	if isPostponed {
		return event.Deferred, err
	}
	if err != nil {
		return worse(status, statusOf(err)), err
	}
	if ended := r.setbackError(); ended != nil {
		return worse(status, ended.Status), ended
	}
	if severity[status] > severity[event.Deferred] {
		err = &RunError{Status: status, Reason: "the run did not complete all tasks: see the summary"}
	} else if len(r.e.cfg.Postponed) > 0 {
		return event.Deferred, &RunError{Status: event.Refused, Reason: "The run stays unfinished for the hosts outside --limit."}
	} else if unpatched := r.e.unpatched.failure(); unpatched != nil {
		unpatched.tasksDone = true
		return event.Failed, unpatched
	}
	return status, err
}

// run is one Apply, or one task of a Series.
type run struct {
	e        *Engine
	b        *book
	plan     *Plan // nil in a Series
	approved approved
	courses  []BlockPlan // as they were approved
	results  results
	fresh    freshChanges
	failures blockFailures
	records  []*record
	crew     *workerPool // may be nil
	activity sync.Map    // module.Activity by host
	*stopper
	*state

	// servesUndo says that the run exists only to execute one undo (newUndoRun).
	servesUndo bool

	// mu of the state guards these too.
	dropped map[string]string // hosts that are out, and where they failed
	failure *RunError         // why no further task is begun
	refused module.Refusals   // those that ended a rolling block
	lease   confirmer         // nil where nothing is locked
	blocks  map[*Rolling]module.Block

	watches sync.Map // *blockWatch by *Rolling
	passed  sync.Map // by *Rolling: when the work of a block that is over began
	// awaiting is the set of the hosts whose drain waits for other hosts.
	awaiting sync.Map
	// latestStarts has, by host, the last time at which its work could begin and still end within the time limits of its block.
	latestStarts sync.Map

	undos    undos
	rollback rollback
	recovery recovery

	// unlock gives the lease back for a while; retake is nil if it must be kept.
	unlock func() (retake func() error)
}

// state is what all tasks of a run share, however they come.
type state struct {
	mu      sync.Mutex
	undoLog *undoLog
	owed    map[event.Owed]bool // what a task has still to do after its changes

	slots slotQueue
}

// newState is what an earlier process of the run has left.
func (e *Engine) newState() *state {
	s := &state{undoLog: newUndoLog(e.inherited()), owed: map[event.Owed]bool{}}
	if e.cfg.Past != nil {
		for _, o := range e.cfg.Past.Owed {
			s.owed[o] = true
		}
	}
	return s
}

func (e *Engine) newRun(b *book, stop *stopper, s *state) *run {
	r := &run{e: e, b: b, stopper: stop, state: s, records: make([]*record, len(b.nodes))}
	r.undos = undos{undoLog: s.undoLog, r: r, hooked: map[event.Owed]bool{}}
	r.rollback.run, r.recovery.run = r, r
	for i, n := range b.nodes {
		r.records[i] = &record{n: n, outcomes: map[string]*outcome{}}
	}
	return r
}

// perform takes the lease, does the steps, and gives the lease back.
func (r *run) perform(ctx context.Context, p *Plan) error {
	work, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var beside conc.WaitGroup
	watching, endWatch := context.WithCancel(ctx)
	if r.e.cfg.Interrupts != nil || r.e.cfg.Shutdown != nil {
		beside.Go(func() { r.e.watch(watching, r.stopper, cancel) })
	}
	for _, o := range r.b.offline {
		beside.Go(func() { r.e.redialOffline(watching, r.b, o.name) })
	}
	defer beside.Wait()
	defer endWatch()

	r.e.tellUnknown(ctx)
	if p.Empty() && len(r.undos.pendingScriptUndos()) == 0 {
		r.nothing(ctx, p)
		r.printPlannedValues(ctx, p)
		r.clearFollowUpNotes(work)
		r.writeBaselines(work)
		r.recovery.readReport(work)
		if err := r.endUnfinishedWatches(ctx, work); err != nil {
			return err
		}
		return r.yield(ctx, work)
	}
	if r.e.early.Load() {
		r.count()
		r.stop(ErrInterrupted) // it came in the last moment of planning
		return ErrInterrupted
	}
	r.e.approvePackages(ctx, r.b)
	forgetPlannedHosts(r.b.nodes)
	release, err := r.hold(ctx, work, true)
	if err != nil {
		return err
	}
	defer func() { release() }()
	r.unlock = func() func() error {
		release()
		release = func() {}
		return func() (err error) {
			release, err = r.hold(ctx, work, false)
			return err
		}
	}
	r.crew = newWorkerPool()
	defer r.crew.stopWorkers()
	r.steps(work, r.b.rb.Steps, nil)
	if errors.Is(r.stopped(), ErrInterrupted) && r.interrupts() == 1 {
		r.undos.revertSafeChanges(work, r.undos.isSafeToRevert)
	}
	r.undos.resolveRunbookUndos(work)
	r.recheckFindings(work)
	r.clearFollowUpNotes(work)
	r.writeBaselines(work)
	if r.rollback.performSteps(work); len(r.rollback.secondRuns) == 0 {
		r.closeGuests(work, r.blocked(), true)
	}
	r.recovery.readReport(work)
	return r.blocked()
}

// blocked says why no further task may be begun; nil if one may.
func (r *run) blocked() error {
	if err := r.stopped(); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure != nil {
		return r.failure
	}
	return nil
}

// fail keeps further tasks from being begun. What is under way goes on to its end.
func (r *run) fail(status event.Status, reason string) {
	r.failWith(&RunError{Status: status, Reason: reason})
}

func (r *run) failWith(failure *RunError) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure == nil {
		r.failure = failure
	}
}

// tellUnknown says of which changes an earlier process of the run has left the outcome open.
func (e *Engine) tellUnknown(ctx context.Context) {
	if e.cfg.Past == nil {
		return
	}
	for _, u := range e.cfg.Past.Unknown {
		next := "so pxrun checks the host again"
		if u.Change.Imperative {
			next = "and cannot be checked on the host, so the change may be made twice"
		}
		e.tell(ctx, u.Step, u.Change.Host, event.Warning{Text: fmt.Sprintf("the outcome of a change was unknown when the run ended, %s: %s", next, u.Change.Summary)})
	}
}

// forget drops the cached reads of the hosts that it concerns, and all that tasks remember.
func (l *links) forget(concerns func(host string) bool) {
	l.memory.clear()
	l.forgetReads(concerns)
}

// forgetReads is forget after the run's own changes, which have already cleared the memory as far as they must.
func (l *links) forgetReads(concerns func(host string) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, k := range l.byHost {
		if concerns(name) {
			k.forget()
		}
	}
}

func everyHost(string) bool { return true }

// nothing records a plan with nothing to do: it was read a moment ago, so nobody is asked again.
func (r *run) nothing(ctx context.Context, p *Plan) {
	for i, t := range p.Tasks {
		rec := r.records[i]
		if changes, ok := allOf(t.Hosts); ok {
			rec.n.mu.Lock()
			hosts := slices.Clone(rec.n.hosts)
			rec.n.mu.Unlock()
			_ = r.undos.dropRevertedEarlier(ctx, rec.n, hosts, changes) // the list stays longer than it must be
		}
		rec.begun, rec.reason = t.Skipped == "", t.Skipped
		status := map[string]event.Status{}
		for _, h := range t.Hosts {
			status[h.Host] = worse(h.status(), status[h.Host])
			if rec.n.whole() || rec.n.once() {
				for _, other := range rec.n.hosts {
					status[other] = worse(h.status(), status[other])
				}
			}
		}
		for host, s := range status {
			rec.outcomes[host] = &outcome{status: s}
		}
	}
}

// steps does steps in order, on the hosts of a rolling block if only is given. It reports whether those after them may
// be done.
func (r *run) steps(ctx context.Context, steps []Step, only []string) bool {
	for _, s := range steps {
		if r.blocked() != nil || ctx.Err() != nil {
			return false
		}
		if !r.step(ctx, s, only) {
			return false
		}
	}
	return true
}

func (r *run) step(ctx context.Context, s Step, only []string) bool {
	switch s := s.(type) {
	case *Task:
		n := r.b.byTask[s]
		if n.leftCode == reasons.NotSelected { // without events: a large site would bury the few tasks that run
			r.results.put(n.task, nil)
			return true
		}
		return r.task(ctx, n, only) && (!n.spec.Wakes || r.relock())
	case *Parallel:
		if s.Block != nil {
			return r.performBlock(ctx, s, only)
		}
		goesOn := wait.All(s.Steps, len(s.Steps), func(child Step) bool { return r.step(ctx, child, only) })
		return !slices.Contains(goesOn, false)
	case *Rolling:
		if r.b.skipsRollingBlock(s) {
			return r.steps(ctx, slices.Concat(s.Steps, s.Between), only)
		}
		if r.b.keepsGoingPast(s) {
			return r.rollAndKeepGoing(ctx, s, only)
		}
		return r.rolling(ctx, s, only)
	case *Checkpoint:
		return r.passCheckpoint(ctx, s)
	default:
		return false
	}
}

// announce writes down what is about to happen. Without that on disk nothing may happen.
func (r *run) announce(ctx context.Context, n *node, host string, body event.Body) error {
	if err := r.e.cfg.Bus.Emit(ctx, n.task.Path, host, body); err != nil {
		err = fmt.Errorf("the journal cannot be written, so no more changes are made: %w", err)
		r.stop(err)
		return err
	}
	return nil
}

// drop takes a host out of the rest of the run.
func (r *run) drop(host, step string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dropped == nil {
		r.dropped = map[string]string{}
	}
	if _, out := r.dropped[host]; !out {
		r.dropped[host] = step
	}
}

// droppedAt says in which task a host failed.
func (r *run) droppedAt(host string) (string, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	step, out := r.dropped[host]
	return step, out
}

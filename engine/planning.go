package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// Plan finds out what the runbook would change. It connects to every host at once, reads, and writes nothing. A task
// or host that cannot be planned does not keep the others from being planned: see HostPlan. The list holds problems of
// the runbook's expressions; with errors in it the plan must not be applied. The plan is nil only when planning could
// not begin or was interrupted.
func (e *Engine) Plan(ctx context.Context, rb *Runbook) (*Plan, diag.List) {
	ctx, stop := e.planningContext(ctx)
	defer stop()
	start := e.cfg.Clock.Now()
	b, problems := e.open(ctx, rb)
	if problems.HasErrors() {
		return nil, diag.Sort(problems)
	}
	if from := e.cfg.Place.From; from != "" {
		if err := (placeChooser{b.past}).continueAt(from); err != nil {
			return nil, diag.Error("Cannot continue at "+from, err.Error(), diag.Range{})
		}
	}
	p := e.newPlanner(b, &Plan{Format: PlanFormat, Created: start, Runbook: rb.Name, Source: e.cfg.Source, key: e.cfg.PlanKey}, nil)
	if rb.Cluster != nil {
		p.plan.Cluster = rb.Cluster.Name
	}
	p.crew = newWorkerPool()
	defer p.crew.stopWorkers()
	b.noProbes = sitecode.Forbidden(ctx)
	e.reach(ctx, b)
	if e.isRollbackToApply(b) && e.awaitAbsentNodes(ctx, b, nil) {
		e.reach(ctx, b)
	}
	e.excludeUnreachableNodes(ctx, b)
	e.leaveOutOffline(ctx, b)
	p.steps(ctx, b.rb.Steps, nil, nil)
	p.plan.Resume = b.past.listDecisions()
	p.addOffline()
	p.runLateChecks(ctx)
	p.warnOfDuplicateKeys(ctx)
	p.recordFinalSetbacks()
	p.plan.Findings, p.plan.Partial = b.listFindings(), b.describeSelection(p.plan.changingTasks())
	e.addRemedy(p.plan)
	problems = diag.Sort(append(problems, p.problems...))
	if ctx.Err() != nil {
		e.finishPlan(ctx, nil, start)
		return nil, append(problems,
			diag.Error(diag.Interrupted, "Planning was interrupted. Nothing was changed.", diag.Range{})...)
	}
	if e.cfg.Command == "plan" {
		e.finishPlan(ctx, p.plan, start)
	}
	return p.plan, problems
}

type planner struct {
	e    *Engine
	b    *book
	plan *Plan
	// results have what is certain. In likely, every planned change is taken as made.
	results, likely results
	// changed has what the tasks so far may change, and dropped the hosts that leave the run, with the task that fails there.
	changed  certainty.Changes
	dropped  map[string]string
	fresh    freshChanges
	failures plannedFailures
	// doubtful has the paths of the tasks whose likely result is a poor guess: the earlier changes are probably meant to alter it.
	doubtful sync.Map
	told     causes
	failed   []unplannedTask
	late     lateChecks
	owners   claimIndex
	crew     *workerPool // may be nil
	// idle are the hosts of the block at hand on which it has nothing to do, with the reason.
	idle map[string]*hostWork
	// unfinished are the tasks that an interrupted run has left undone on those hosts.
	unfinished map[string][]*node
	// weighs says that this only finds out whether there is something to do: no check is asked.
	weighs bool
	// beside and deferred are those of module.Situation for the task at hand.
	beside   []module.Planned
	deferred deferredModules
	// deferredBesidesFiles is deferred without the tasks that write only the paths which they name.
	deferredBesidesFiles deferredModules
	// afterFiles has the paths of the reads that are doubtful only because earlier tasks write files.
	afterFiles sync.Map
	// volatile has the paths of the reads with traits.Footprint.Volatile, and reads those of all reads. hasReads says that there is one.
	volatile, reads sync.Map
	hasReads        atomic.Bool
	// unsure says that an earlier task for a whole cluster is deferred.
	unsure bool
	// quiet says that the run is under way, so its steps must not be told as begun or done.
	quiet bool

	mu       sync.Mutex
	problems diag.List
}

// newPlanner makes a planner that starts from the results of the tasks that have run.
func (e *Engine) newPlanner(b *book, plan *Plan, results map[string]TaskResult) *planner {
	p := &planner{e: e, b: b, told: causes{}, plan: plan, dropped: map[string]string{}}
	p.results.byName = results
	p.likely.byName = results
	plan.Conditional = !e.cfg.Compare
	return p
}

// steps plans steps in order. planned are the changes of the steps before; it returns them with its own. Tasks that are not
// wanted are passed over; nil wants all.
func (p *planner) steps(ctx context.Context, steps []Step, planned []module.Planned, wanted func(*node) bool) []module.Planned {
	for i, s := range steps {
		if ctx.Err() != nil {
			return planned
		}
		switch s := s.(type) {
		case *Checkpoint:
			if p.deferAfterCheckpoint(s, steps[i+1:]) {
				return planned
			}
		case *Task:
			if n := p.b.byTask[s]; wanted == nil || wanted(n) {
				planned = append(planned, p.task(ctx, n, planned)...)
			}
		case *Parallel:
			if s.Block != nil {
				planned = p.steps(ctx, s.Steps, planned, wanted)
				continue
			}
			before, outer := slices.Clip(planned), p.beside
			first := len(p.plan.Tasks)
			for _, child := range s.Steps {
				all := p.steps(ctx, []Step{child}, before, wanted)
				planned = append(planned, all[len(before):]...)
				p.beside = slices.Concat(outer, planned[len(before):])
			}
			p.beside = outer
			p.markConcurrent(p.plan.Tasks[first:], func(c *certainty.Change, n *node, _ string) bool { return c.Task != n.index })
		case *Rolling:
			switch {
			case p.e.cfg.Compare:
				planned = p.steps(ctx, s.Steps, planned, wanted)
			case p.b.skipsRollingBlock(s):
				planned = p.steps(ctx, slices.Concat(s.Steps, s.Between), planned, wanted)
			default:
				planned = p.rolling(ctx, s, planned)
			}
		}
	}
	return planned
}

func (p *planner) task(ctx context.Context, n *node, planned []module.Planned) []module.Planned {
	e, path := p.e, n.task.Path
	start := e.cfg.Clock.Now()
	tp := TaskPlan{Step: path, Module: n.spec.Name, Continue: n.task.OnFailure == Continue, BuiltIn: n.task.BuiltIn}
	if n.block != nil {
		tp.Block = n.block.Name
	}
	hosts := p.prepare(n, &tp)
	tp.On = hosts
	p.tell(ctx, path, "", event.StepStarted{
		Index: p.b.before + n.index + 1, Module: n.spec.Name, Hosts: hosts, Planning: true, Reserved: n.task.LoopItem != nil,
	})
	p.warnOfExcludedNodes(ctx, n)
	switch {
	case tp.Skipped != "":
		p.putSkipped(n, hosts)
	case tp.Deferred != "":
		tp.Hosts = p.guessHosts(ctx, n, planned)
		p.noteUnknownHosts(n)
	case len(hosts) > 0:
		tp.Hosts = p.hosts(ctx, n, hosts, planned, "")
		p.checkClaims(ctx, n, tp.Hosts)
		p.markSharedPaths(n, tp.Hosts)
		p.putResults(n, hosts, tp.Hosts)
		p.warnOfDelegate(ctx, n, tp.Hosts)
		p.dropFailedHosts(n, hosts, tp.Hosts)
		p.noteBlockFailures(n, hosts, tp.Hosts)
		tp.sumUpItems()
	}
	p.markLoopItem(n, &tp)
	p.recordDeferredEffects(n, tp)
	p.collapseDependentErrors(n, tp.Hosts)
	p.recordPlanSetbacks(n, &tp)
	planned = p.report(ctx, n, tp, start)
	for i := range tp.Hosts {
		tp.Hosts[i].hide(n, p.e.cfg.Secrets)
	}
	p.plan.Tasks = append(p.plan.Tasks, tp)
	return planned
}

// prepare finds the hosts of a task, or why it does not run or cannot be planned.
func (p *planner) prepare(n *node, tp *TaskPlan) []string {
	scope := Scope{Results: p.results.view()}
	hosts, unknown, problems := p.e.hostsOf(p.b, n, scope)
	if n.left != "" {
		tp.Skipped, tp.Code = n.left, n.leftCode
		return hosts
	}
	p.collect(problems)
	if unknown != nil {
		tp.Deferred = unknown.Reason
		return nil
	}
	switch {
	case problems.HasErrors():
	case len(hosts) == 0 && len(p.e.cfg.Limit) > 0:
		tp.Skipped = "none of its hosts is selected"
		wanted, _, _ := p.e.wantedHosts(p.b, n, scope)
		if !slices.ContainsFunc(wanted, p.e.limitAllows) {
			tp.OutsideLimit = wanted
		}
	case len(hosts) == 0:
		tp.Skipped = noHosts
	}
	return hosts
}

// markLoopItem gives its code to a task that a loop over results has reserved.
func (p *planner) markLoopItem(n *node, tp *TaskPlan) {
	if n.task.LoopItem == nil || n.left != "" {
		return
	}
	isUnknown := func(host string) bool {
		return !n.task.LoopItem(p.e.scope(p.b, n, p.b.host(host), nil, p.results.view())).IsWhollyKnown()
	}
	tp.Code = reasons.LoopItem
	if len(tp.On) == 0 || slices.ContainsFunc(tp.On, isUnknown) {
		tp.Code = reasons.UnknownItem
	}
}

// Reasons for skipping a task.
const (
	noHosts = "the task has no hosts"
	noItems = "its for_each is empty"
)

// sumUpItems says once for the whole task that its for_each is empty, or not known yet, if that holds on every host.
func (tp *TaskPlan) sumUpItems() {
	empty, unknown := 0, 0
	for _, h := range tp.Hosts {
		if h.Code == reasons.NoItems {
			empty++
		}
		if h.itemsUnknown {
			unknown++
		}
	}
	guesses := lists.Filter(tp.Hosts, func(h HostPlan) bool { return h.guessed })
	switch {
	case empty > 0 && empty == len(tp.Hosts):
		tp.Skipped, tp.Code = noItems, reasons.NoItems
		tp.Hosts = nil
	case unknown > 0 && unknown+len(guesses) == len(tp.Hosts):
		tp.Deferred = tp.Hosts[0].Deferred
		tp.Hosts = guesses
	}
}

// hosts plans a task for its hosts. assumption is set if the hosts are only those that the task is likely to have.
func (p *planner) hosts(ctx context.Context, n *node, hosts []string, planned []module.Planned, assumption string) []HostPlan {
	plan := func(host string, on []string) []HostPlan {
		s := &subject{name: host, machines: p.targetHosts(n, on), earlierChanges: slices.Clip(planned), assumption: assumption}
		return p.planHost(ctx, n, s)
	}
	switch {
	case n.whole():
		return plan(hosts[0], hosts)
	case n.once():
		return p.planOnce(n, hosts, func(host string) []HostPlan { return plan(host, []string{host}) })
	}
	atOnce := p.e.cfg.Parallelism
	if n.isDelegated() {
		atOnce = 1 // each host finds the delegate as the host before it has left it
	}
	all := make([][]HostPlan, len(hosts))
	p.crew.each(len(hosts), atOnce, func(i int) { all[i] = plan(hosts[i], hosts[i:i+1]) })
	return slices.Concat(all...)
}

// targetHosts are the machines that a task acts on for its subjects.
func (p *planner) targetHosts(n *node, subjects []string) []inventory.Host {
	if n.whole() {
		subjects = lists.Filter(subjects, func(host string) bool { return p.droppedByTask(n, host) == "" })
		if n.task.OnFailure == Continue {
			subjects = slices.DeleteFunc(slices.Clone(subjects), p.unreachable)
		}
		return p.b.inventory(subjects)
	}
	return []inventory.Host{*n.actsOn(p.b, subjects[0])} // readBook has seen to it that there is one
}

func (p *planner) unreachable(host string) bool {
	k, err := p.e.links.of(p.b.rb.Site, host)
	if err != nil {
		return true
	}
	raw, _ := k.conns()
	return raw == nil
}

// plannedBy is a change as later tasks see it: with the ID that its module gave it, whatever the item.
func plannedBy(n *node, h HostPlan, c module.Change) module.Planned {
	if h.Item != "" {
		c.ID = strings.TrimSuffix(c.ID, "["+h.Item+"]")
	}
	return asPlanned(n.task.Module, c)
}

func (p *planner) tell(ctx context.Context, step, host string, body event.Body) {
	if !p.quiet {
		p.e.tell(ctx, step, host, body)
	}
}

func (p *planner) collect(problems diag.List) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.problems = append(p.problems, problems...)
}

// setFailure writes an error of planning down for what it is.
func setFailure(hp *HostPlan, err error) {
	hp.Error = transport.Explain(err)
	hp.Refused = refusals(err)
	hp.cause = err
	away := awayOf(err)
	hp.Unreachable, hp.needsAll = len(away) > 0, depends.NeedsAllHosts(err)
	if slices.ContainsFunc(away, func(a Away) bool { return a.Host != hp.Host }) {
		hp.Away = away
	}
}

// awayOf finds the hosts of an error that could not be connected to, also in one that is made of several.
func awayOf(err error) []Away {
	switch e := err.(type) { //nolint:errorlint // it goes through them itself
	case nil:
		return nil
	case *transport.UnreachableError:
		return []Away{{e.Host, transport.Explain(e)}}
	case interface{ Unwrap() []error }:
		var all []Away
		for _, one := range e.Unwrap() {
			all = lists.AppendNew(all, awayOf(one)...)
		}
		return all
	default:
		return awayOf(errors.Unwrap(err))
	}
}

// refusals are the gates that said no.
func refusals(err error) module.Refusals {
	if all, ok := errors.AsType[module.Refusals](err); ok {
		return all
	}
	if one, ok := errors.AsType[*module.Refusal](err); ok {
		return module.Refusals{one}
	}
	return nil
}

// report tells what was found and returns the changes for later tasks to build on.
func (p *planner) report(ctx context.Context, n *node, tp TaskPlan, start time.Time) []module.Planned {
	planned := make([]module.Planned, 0, len(tp.Hosts))
	status := event.OK
	if tp.Skipped != "" || tp.Deferred != "" {
		p.tell(ctx, tp.Step, "", event.StepPlanned{Deferred: tp.Deferred, Skipped: tp.Skipped, Code: tp.Code})
		status = event.Skipped
		if tp.Deferred != "" {
			status = event.Deferred
		}
	}
	for _, h := range tp.Hosts {
		status = worse(status, h.status())
		switch {
		case h.Error != "":
			p.tell(ctx, tp.Step, h.Host, event.HostDone{Status: h.status(), Error: h.Error})
		case len(h.Changes) > 0 || cmp.Or(h.Deferred, h.Skipped, h.Condition) != "":
			p.tell(ctx, tp.Step, h.Host, event.StepPlanned{
				Changes: n.shown(h.Changes, p.e.cfg.Secrets), Deferred: h.Deferred, Skipped: h.Skipped, Condition: h.Condition, Code: h.Code,
			})
		}
		for _, c := range h.Changes {
			if !h.guessed && p.shouldAssumeChange(n, c) {
				planned = append(planned, plannedBy(n, h, c))
			}
		}
	}
	p.tell(ctx, tp.Step, "", event.StepDone{Status: status, Duration: p.e.cfg.Clock.Now().Sub(start)})
	return planned
}

func (h HostPlan) status() event.Status {
	switch {
	case h.Unreachable:
		return event.Unreachable
	case len(h.Refused) > 0:
		return event.Refused
	case h.Error != "":
		return event.Failed
	case h.Deferred != "":
		return event.Deferred
	case len(h.Changes) > 0:
		return event.Changed
	case h.Skipped != "":
		return event.Skipped
	default:
		return event.OK
	}
}

// finishPlan closes a run that only plans.
func (e *Engine) finishPlan(ctx context.Context, p *Plan, start time.Time) {
	done := event.RunDone{Status: event.Cancelled, Duration: e.cfg.Clock.Now().Sub(start)}
	if p != nil {
		done.Status, done.Summary.Findings, done.Summary.Partial = event.OK, p.Findings, p.Partial
		done.Summary.Offline = p.Offline
		done.Summary.Incomplete = p.Incomplete
		done.Summary.Remedy = p.Remedy
		if p.Blocked() != nil {
			done.Summary.Refused, _ = p.obstacles()
		}
		for _, t := range p.Tasks {
			for _, h := range t.Hosts {
				done.Status = worse(done.Status, h.status())
			}
		}
	}
	_ = e.end(ctx, done) // a plan leaves nothing that would have to be on disk
}

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// With on_node_failure = "rollback", a rolling upgrade reinstalls the previous package versions on a host that fails.
// startForFailedHosts writes that decision to the journal, so that it survives a crash. performSteps then plans and runs the
// block's rollback steps as a second run, under the same lease. recordEnd records whether the hosts are healthy again, and
// completeSummary adds the result to the upgrade's summary. Package rollbacks has the types of those records.

// rollbackNote is shown in the plan of a rolling block that rolls back failed hosts automatically.
const rollbackNote = "If a node fails or has an incident after its installation, it is rolled back without another " +
	"approval, even outside the window. The rollback may drain and reboot the node again, with the same guest policies. A VM that has " +
	"started on a newer QEMU needs the policy \"shutdown\"."

// rollbackLog records what all processes of the run have installed and rolled back.
type rollbackLog struct {
	mu      sync.Mutex
	history rollbacks.History
	// upgrade is the run's own runbook.
	upgrade *Runbook
	// limit keeps the upgrade's --limit after the rollback has replaced Config.Limit.
	limit *[]string
}

func (l *rollbackLog) add(host string, body any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.history = l.history.With(host, body)
}

func (l *rollbackLog) read() rollbacks.History {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.history
}

func (e *Engine) reportRollback(ctx context.Context, report rollbacks.Report) {
	e.rollbacks.add("", report)
	e.tell(ctx, "", "", report)
}

// switchToRollback reconfigures the engine for the rollback that the run has begun, and returns the rollback's
// runbook, whose field rescue is set. It returns nil if no rollback is in progress.
func (e *Engine) switchToRollback() *Runbook {
	last, rb := e.rollbacks.read().Last, e.rollbacks.upgrade
	block, found := lists.Find(RollingBlocks(rb.Steps), func(b *Rolling) bool { return b.Name == last.Block })
	if !last.State.Binds() || !found || len(block.Rollback) == 0 {
		return nil
	}
	e.rollbacks.limit = cmp.Or(e.rollbacks.limit, new(e.cfg.Limit))
	// The upgrade's selection, saved plan and window do not apply to its rollback.
	e.cfg.Limit = last.Hosts
	e.cfg.Tags = nil
	e.cfg.SkipTags = nil
	e.saved = nil
	e.cfg.BeginBy = time.Time{}
	return &Runbook{
		Name: rb.Name, Cluster: rb.Cluster, Site: rb.Site, Range: rb.Range, Steps: block.Rollback, rescue: true,
	}
}

// rollback starts, performs and reports the rollback of one run. The rollback's steps are a run of their own, which has
// a rollback value too.
type rollback struct {
	r *run
	// performed is the run of the rollback's steps; nil if none was begun.
	performed *run
	// blockDone says, in that run, that its rolling block is complete.
	blockDone bool
}

// startForFailedHosts starts a rollback of the hosts that this run has upgraded and that have failed or had an incident.
// It reports whether there are any.
func (k *rollback) startForFailedHosts(ctx context.Context, block *Rolling, w *blockWatch, failed []string, reason string) bool {
	r := k.r
	if len(block.Rollback) == 0 || r.stopped() != nil || ctx.Err() != nil {
		return false
	}
	incidents := map[string]string{}
	if w != nil {
		incidents = w.Suspects()
	}
	report := rollbacks.Report{State: rollbacks.Started, Block: block.Name}
	installs := r.e.rollbacks.read().Installs
	for _, host := range r.b.hosts {
		_, upgraded := installs[host]
		if upgraded && (slices.Contains(failed, host) || incidents[host] != "") {
			report.Hosts = append(report.Hosts, host)
			report.Cause = cmp.Or(report.Cause, k.failureOn(host), incidents[host], reason)
		}
	}
	if len(report.Hosts) > 0 {
		r.e.reportRollback(ctx, report)
	}
	return len(report.Hosts) > 0
}

// startForBlockedPlan is startForFailedHosts for a takeover whose plan is blocked: the update has gone wrong while no
// process was watching.
func (k *rollback) startForBlockedPlan(ctx context.Context, p *Plan) bool {
	r := k.r
	return r.e.cfg.FinishBegun && slices.ContainsFunc(RollingBlocks(r.b.rb.Steps), func(block *Rolling) bool {
		failed := lists.Filter(r.b.hosts, func(host string) bool {
			terms := r.e.earlierTerms().Of(block.Name, host)
			refused := slices.ContainsFunc(p.Tasks, func(t TaskPlan) bool { return t.Block != "" && failedPlan(t, host) != nil })
			return terms.Attempt.Failed || (terms.Open && refused)
		})
		value, _ := r.b.watched.Load(block)
		w, _ := value.(*blockWatch)
		return k.startForFailedHosts(ctx, block, w, failed, endReason(p.Blocked()))
	})
}

// failureOn is the first error of a task on a host; "" if there is none.
func (k *rollback) failureOn(host string) string {
	for _, rec := range k.r.records {
		rec.mu.Lock()
		o := rec.outcomes[host]
		rec.mu.Unlock()
		if o == nil || o.err == nil || !isFailure(o.status) {
			continue
		}
		text := transport.Explain(o.err)
		if refused := refusals(o.err); len(refused) > 0 { // what a wait saw at its end, not at its start
			text = refused.Error()
		}
		return fmt.Sprintf("%s on %s: %s", rec.n.task.Path, host, strings.TrimPrefix(text, host+": "))
	}
	return ""
}

// performSteps plans and performs the rollback that was started, under the run's lease. The run's plan has
// announced it, so nobody is asked.
func (k *rollback) performSteps(ctx context.Context) {
	r := k.r
	if r.b.rb.rescue || r.stopped() != nil { // A rollback is never rolled back itself.
		return
	}
	rb := r.e.switchToRollback()
	if rb == nil {
		return
	}
	rollbackRun, err := k.planSteps(ctx, rb)
	if err != nil {
		report := r.e.rollbacks.read().Last
		if r.goOn(ctx) == nil {
			report.State, report.Problem = rollbacks.Refused, endReason(err)
			if rollbackRun != nil {
				report.Override = rollbackRun.rollback.firstOverride()
			}
			r.e.reportRollback(ctx, report)
		}
		return
	}
	k.performed = rollbackRun
	r.e.approvePackages(ctx, rollbackRun.b)
	rollbackRun.steps(ctx, rb.Steps, nil)
	rollbackRun.undos.resolveRunbookUndos(ctx)
	rollbackRun.rollback.recordEnd(ctx, rollbackRun.blocked())
}

// firstOverride returns the first override that a refusal in the plan suggests, or "".
func (k *rollback) firstOverride() string {
	return cmp.Or(lists.Map(k.r.summary(k.r.plan, nil).Refused, func(one *module.Refusal) string { return one.Override })...)
}

// planSteps plans the rollback, and returns the run that will perform it. If the plan is blocked, it returns that run with
// the error.
func (k *rollback) planSteps(ctx context.Context, rb *Runbook) (*run, error) {
	r := k.r
	e, history := r.e, r.e.rollbacks.read()
	if host, found := lists.Find(history.Last.Hosts, func(h string) bool { return !history.Installs[h].WayBack }); found {
		return nil, errors.New("no update on " + host + " can be rolled back")
	}
	b, problems := e.readBook(rb)
	if problems.HasErrors() {
		return nil, problems
	}
	b.excludeOfflineNodes(r.b.offline)
	e.links.anew()
	e.reach(ctx, b)
	p := &planner{e: e, b: b, told: causes{}, crew: r.crew, quiet: true}
	p.plan = &Plan{Format: PlanFormat, Created: e.cfg.Clock.Now(), Runbook: rb.Name, Cluster: r.plan.Cluster}
	p.steps(ctx, rb.Steps, nil, nil)
	if p.problems.HasErrors() {
		return nil, p.problems
	}
	if e.cfg.Review != nil && r.goOn(ctx) == nil && p.plan.Blocked() == nil {
		_, _ = e.cfg.Review(p.plan) // a terminal that is gone must not keep a node out of service
	}
	rollbackRun := e.newRun(b, r.stopper, r.state)
	rollbackRun.plan = p.plan
	rollbackRun.approved = approve(p.plan)
	rollbackRun.crew = r.crew
	rollbackRun.lease = r.lease
	rollbackRun.courses = p.plan.Blocks
	return rollbackRun, cmp.Or(r.goOn(ctx), p.plan.Blocked())
}

// recordEnd records how the run's own rollback has ended. failure is why its steps are not all done.
func (k *rollback) recordEnd(ctx context.Context, failure error) {
	r := k.r
	if r.stopped() != nil || ctx.Err() != nil {
		return
	}
	report := r.e.rollbacks.read().Last
	hasWork := func(b BlockPlan) bool { return len(b.Idle) < len(report.Hosts) }
	isIncomplete := failure != nil && !k.blockDone && slices.ContainsFunc(r.plan.Blocks, hasWork)
	if failure == nil {
		failure = k.checkHealth(ctx)
	}
	switch {
	case isIncomplete:
		report.State = rollbacks.Failed
	case failure != nil: // The packages are rolled back, but a problem remains.
		report.State = rollbacks.Done
	default:
		report.State = rollbacks.Healthy
	}
	report.Problem = ""
	if failure != nil { // A task's own error is more precise than the run's.
		report.Problem = cmp.Or(append(lists.Map(r.b.hosts, k.failureOn), endReason(failure))...)
	}
	r.e.reportRollback(ctx, report)
}

// checkHealth finds what the rollback's own checks do not see: pending undos and open incidents.
func (k *rollback) checkHealth(ctx context.Context) error {
	r := k.r
	if p, found := lists.Find(r.undos.listPending(), func(p pendingUndo) bool { return p.Run == r.e.cfg.RunID }); found {
		return errors.New("left in place: " + p.Left().Describe())
	}
	for _, block := range RollingBlocks(r.b.rb.Steps) {
		if w := r.e.newBlockWatch(r.b, block, r.b.hosts, nil); w != nil {
			r.e.links.forget(everyHost)
			return w.runCheck(ctx, &target{e: r.e, b: r.b}, func(t module.Target) error { return w.Remaining(ctx, t) })
		}
	}
	return nil
}

// completeSummary adds the rollback to the summary of a run. A run that has tried a rollback has failed.
func (k *rollback) completeSummary(s *event.Summary, status event.Status, err error) (event.Status, error) {
	history := k.r.e.rollbacks.read()
	report := history.Last
	if k.performed != nil {
		own := k.performed.summary(k.performed.plan, k.performed.blocked())
		s.Steps, s.Refused = append(s.Steps, own.Steps...), append(s.Refused, own.Refused...)
	}
	if report.State != "" && status != event.Cancelled {
		if _, lost := errors.AsType[*LostLeaseError](err); !lost {
			err = &RunError{Status: event.Failed, Reason: report.Outcome() + ": " + report.Cause}
		}
		status = event.Failed
	}
	report.Ahead, report.Flags = history.Ahead(), k.r.e.rollbackFlags()
	if report.State != "" || (isFailure(status) && len(report.Ahead) > 0) {
		s.Rollback = &report
	}
	return status, err
}

func (e *Engine) rollbackFlags() (flags string) {
	rb := e.rollbacks.upgrade
	if rb.Cluster != nil && len(rb.Site.Clusters) > 1 {
		flags = " --cluster " + rb.Cluster.Name
	}
	flags += remedy.Flags(permit.AcceptFlag, e.cfg.Invocation.Accept)
	return flags + cmp.Or(lists.Map(RollingBlocks(rb.Steps), func(b *Rolling) string { return b.RollbackFlags })...)
}

// orphanedUndos returns the undos that hooks registered during a host's failed upgrade, if the block rolls that host
// back. The upgrade will never finish, so these undos run when the host is back in service.
func (e *Engine) orphanedUndos(b *book, block *Rolling, host string, all []pendingUndo) []pendingUndo {
	if !b.rollsBack(block) {
		return nil
	}
	return lists.Filter(all, func(p pendingUndo) bool {
		o := p.Undo.Origin
		if o == nil || o.Host != host || o.Task == "" || b.taskOfUndo(p.Pending) != nil {
			return false
		}
		own := b.rb.rescue && p.Run == e.cfg.RunID
		return own || slices.ContainsFunc(all, func(q pendingUndo) bool { return about(q.Pending) == p.Run+" "+host })
	})
}

func (u *undos) runOrphanedUndos(ctx context.Context, orphans []pendingUndo) {
	for _, p := range slices.Backward(orphans) {
		if u.mayRevert() {
			u.runUndo(ctx, p)
		}
	}
}

// announceRollback adds to the plan of a block what its tasks do not show.
func (p *planner) announceRollback(block *Rolling, bp *BlockPlan) {
	notes := slices.Clone(block.Notes)
	if len(block.Rollback) > 0 && len(bp.Order) > 0 {
		notes = append(notes, rollbackNote)
	}
	for _, host := range bp.Order {
		for _, left := range p.e.orphanedUndos(p.b, block, host, p.e.inherited()) {
			notes = append(notes, fmt.Sprintf("When %s is back in service, pxrun runs a pending undo of run %s: %s.", host, left.Run, left.Undo.Summary))
		}
	}
	bp.Impact.Warnings = slices.Concat(bp.Impact.Warnings, notes)
	if bp.Showing != nil && len(notes) > 0 {
		bp.Showing.Notes = slices.Concat(bp.Showing.Notes, notes)
	}
	if len(block.Rollback) > 0 && p.b.scripted {
		bp.Error = `on_node_failure = "rollback" is not available in a script: ` +
			`catch the failure with pcall(), and call task("rollback")`
	}
}

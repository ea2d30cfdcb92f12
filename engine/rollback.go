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
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// With on_node_failure = "rollback", a rolling upgrade reinstalls the previous package versions on a host that fails. It first
// writes that decision to the journal, so that it survives a crash. The state of the rollback is the latest rollbacks.Report
// there.
//
// The block's rollback steps are a second run, which shares the upgrade's engine, journal and lease. Nobody is asked for
// approval, because the upgrade's plan has announced the rollback. The user gets only the upgrade's summary, with the outcome
// added. Modules learn that they are part of a rollback through module.Upgrade.

// rollback holds a run's state for an automatic rollback. Both the upgrade's run and the second run have one.
type rollback struct {
	run *run // the run that this value belongs to
	// secondRuns is set in the upgrade's run, once the second run has begun. A host that fails meanwhile gets a further one.
	secondRuns []*run
	// allHostsDone is set in the second run, when its rolling block is complete.
	allHostsDone bool
}

// startForFailedHosts starts a rollback of the hosts that this run has upgraded and that have failed or had an incident.
// It reports whether there are any. w watches for incidents, and may be nil. reason is recorded if no better cause is known.
func (k *rollback) startForFailedHosts(ctx context.Context, block *Rolling, w *blockWatch, failed []string, reason string) bool {
	r := k.run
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
		hasFailed := slices.Contains(failed, host) && !k.hasOnlyCephFailed([]string{host}, nil)
		if upgraded && (hasFailed || incidents[host] != "") {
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
	r := k.run
	if isTakeover := r.e.cfg.FinishBegun; !isTakeover || k.hasOnlyCephFailed(nil, refusals(p.Blocked())) {
		return false
	}
	for _, block := range RollingBlocks(r.b.rb.Steps) {
		failed := lists.Filter(r.b.hosts, func(host string) bool { return k.hasFailedBeforeTakeover(block, host, p) })
		stored, _ := r.b.watched.Load(block)
		watch, _ := stored.(*blockWatch)
		if k.startForFailedHosts(ctx, block, watch, failed, endReason(p.Blocked())) {
			return true
		}
	}
	return false
}

// hasFailedBeforeTakeover reports whether a host has failed in the earlier process, or was left unfinished and cannot be planned now.
func (k *rollback) hasFailedBeforeTakeover(block *Rolling, host string, p *Plan) bool {
	saved := k.run.e.earlierTerms().Of(block.Name, host)
	isUnfinished := saved.Open
	planFails := slices.ContainsFunc(p.Tasks, func(t TaskPlan) bool { return t.Block != "" && failedPlan(t, host) != nil })
	return saved.Attempt.Failed || (isUnfinished && planFails)
}

// failure is the error with which a task has failed on a host, or nil.
func (rec *record) failure(host string) error {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if o := rec.outcomes[host]; o != nil && isFailure(o.status) {
		return o.err
	}
	return nil
}

// hasOnlyCephFailed reports whether some refusals and the failures on some hosts all concern Ceph, which a rollback leaves as it is.
// It is false if there are none.
func (k *rollback) hasOnlyCephFailed(hosts []string, refused module.Refusals) bool {
	isCephs := func(r *module.Refusal) bool { return checks.OfCeph(r.Problem) }
	ofCeph := lists.Map(refused, isCephs)
	for _, rec := range k.run.records {
		for _, host := range hosts {
			if err := rec.failure(host); len(refusals(err)) > 0 {
				ofCeph = append(ofCeph, lists.Map(refusals(err), isCephs)...)
			} else if err != nil {
				ofCeph = append(ofCeph, rec.n.spec.Name == rollbacks.CephRestartModule)
			}
		}
	}
	return len(ofCeph) > 0 && !slices.Contains(ofCeph, false)
}

// failureOn is the first error of a task on a host; "" if there is none.
func (k *rollback) failureOn(host string) string {
	for _, rec := range k.run.records {
		err := rec.failure(host)
		if err == nil {
			continue
		}
		text := transport.Explain(err)
		if refused := refusals(err); len(refused) > 0 { // after a wait for a gate, these describe the last check
			text = refused.Error()
		}
		return fmt.Sprintf("%s on %s: %s", rec.n.task.Path, host, strings.TrimPrefix(text, host+": "))
	}
	return ""
}

// reportRollback records a new state of the rollback, in memory and in the journal.
func (e *Engine) reportRollback(ctx context.Context, report rollbacks.Report) {
	e.rollbacks.add("", report)
	e.tell(ctx, noStep, noHost, report)
}

// rollbackLog records what all processes of the run have installed and rolled back.
type rollbackLog struct {
	mu      sync.Mutex
	history rollbacks.History
	// upgrade is the run's own runbook.
	upgrade *Runbook
	// userLimit keeps the upgrade's --limit after the rollback has replaced Config.Limit.
	userLimit *[]string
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

// performSteps performs the rollback that was decided, if any.
func (k *rollback) performSteps(ctx context.Context) {
	upgrade := k.run
	if upgrade.stopped() != nil {
		return
	}
	last := upgrade // A resume performs the rollback's steps as its own.
	if !upgrade.b.isRollback() {
		runbook := upgrade.e.switchToRollback()
		if runbook == nil {
			return
		}
		second, err := k.planWhenNodesAnswer(ctx, runbook)
		if err != nil {
			k.recordRefusal(ctx, second, err)
			return
		}
		k.performSecondRun(ctx, second)
		last = second
	}
	for next := k.planForNewSuspects(ctx, last); next != nil; next = k.planForNewSuspects(ctx, last) {
		k.performSecondRun(ctx, next)
		last = next
	}
	if last != upgrade {
		last.closeGuests(ctx, last.failureOrStop(), true)
		last.rollback.recordEnd(ctx, last.failureOrStop())
	}
}

// planWhenNodesAnswer plans the second run. It waits once for nodes that boot, also if they go down only during the planning.
func (k *rollback) planWhenNodesAnswer(ctx context.Context, runbook *Runbook) (*run, error) {
	startGuests := func() { // The plan asks the gates, and names a guest that stays down.
		_, _ = k.run.callClosingStep(ctx, module.Closing{Hurried: true})
	}
	startGuests()
	if !k.awaitAbsentNodes(ctx) {
		second, err := k.planSecondRun(ctx, runbook)
		if err == nil || !k.awaitAbsentNodes(ctx) {
			return second, err
		}
	}
	startGuests()
	return k.planSecondRun(ctx, runbook)
}

func (k *rollback) performSecondRun(ctx context.Context, second *run) {
	k.secondRuns = append(k.secondRuns, second) // The upgrade's summary will include its steps.
	k.run.e.approvePackages(ctx, second.b)      // Pin the planned versions.
	second.undos.forgetFinishedWork()
	second.steps(ctx, second.b.rb.Steps, nil)
	second.undos.resolveRunbookUndos(ctx)
}

// planForNewSuspects plans the rollback of the upgraded hosts that have had an incident during the finished rollback last, and
// records that decision. It returns nil if there are none, or if their rollback is refused. Their incidents then stay open.
func (k *rollback) planForNewSuspects(ctx context.Context, last *run) *run {
	e := k.run.e
	if !last.rollback.allHostsDone || k.run.interruption(ctx) != nil {
		return nil
	}
	history := e.rollbacks.read()
	var suspects []string
	for _, block := range RollingBlocks(last.b.rb.Steps) {
		if w := last.watchOf(block); w != nil {
			incidents := w.Suspects()
			suspects = append(suspects, lists.Filter(history.Ahead(), func(host string) bool { return incidents[host] != "" })...)
		}
	}
	if suspects = lists.Without(suspects, history.Last.Hosts...); len(suspects) == 0 {
		return nil
	}
	runbook := e.switchToRollback()
	e.cfg.Limit = suspects
	next, err := k.planWhenNodesAnswer(ctx, runbook)
	if err != nil {
		e.tell(ctx, noStep, noHost, event.Warning{Text: "cannot roll back " + strings.Join(suspects, ", ") + " too: " + endReason(err)})
		return nil
	}
	report := history.Last
	report.Hosts = lists.SortedSet(report.Hosts, suspects)
	e.reportRollback(ctx, report)
	return next
}

// switchToRollback makes a runbook of the rollback steps, and limits the engine to the chosen hosts.
// It returns nil if no rollback is in progress. The field rescue marks the runbook as a rollback.
func (e *Engine) switchToRollback() *Runbook {
	last, runbook := e.rollbacks.read().Last, e.rollbacks.upgrade
	block, found := lists.Find(RollingBlocks(runbook.Steps), func(b *Rolling) bool { return b.Name == last.Block })
	startedAndNotRefused := last.State.Binds()
	if !startedAndNotRefused || !found || len(block.Rollback) == 0 {
		return nil
	}
	if e.rollbacks.userLimit == nil { // Keep the upgrade's own --limit, which is replaced below.
		e.rollbacks.userLimit = new(e.cfg.Limit)
	}
	// The upgrade's selection, saved plan and window do not apply to its rollback.
	e.cfg.Limit = slices.Concat(last.Hosts, e.hostsOnlyDrained())
	e.cfg.Tags, e.cfg.SkipTags = nil, nil
	e.saved = nil
	e.cfg.BeginBy = time.Time{}
	return &Runbook{
		Name: runbook.Name, Cluster: runbook.Cluster, Site: runbook.Site, Range: runbook.Range, Steps: block.Rollback, rescue: true,
	}
}

// hostsOnlyDrained are those that an earlier process of the run has left with temporary changes, but without the update.
// The rollback must return them to service first, or else it could not drain another host.
func (e *Engine) hostsOnlyDrained() (hosts []string) {
	for _, p := range e.inherited() {
		host, _, _ := strings.Cut(p.ID, "/")
		if _, upgraded := e.rollbacks.read().Installs[host]; p.Run == e.cfg.RunID && p.isBuiltIn() && !upgraded {
			hosts = lists.AppendNew(hosts, host)
		}
	}
	return hosts
}

// planSecondRun plans the rollback. If the plan is blocked, it returns both the run and an error, so that the refusals can be read.
func (k *rollback) planSecondRun(ctx context.Context, runbook *Runbook) (*run, error) {
	upgrade, e := k.run, k.run.e
	history := e.rollbacks.read()
	for _, host := range history.Last.Hosts {
		if canRollBack := history.Installs[host].WayBack; !canRollBack {
			return nil, errors.New("no update on " + host + " can be rolled back")
		}
	}
	b, problems := e.readBook(runbook)
	if problems.HasErrors() {
		return nil, problems
	}
	b.excludeOfflineNodes(upgrade.b.offline)

	e.links.anew() // Forget the cached reads, and which hosts were unreachable.
	e.reach(ctx, b)
	p := &planner{e: e, b: b, told: causes{}, crew: upgrade.crew, quiet: true}
	p.plan = &Plan{Format: PlanFormat, Created: e.cfg.Clock.Now(), Runbook: runbook.Name, Cluster: upgrade.plan.Cluster}
	p.steps(ctx, runbook.Steps, nil, nil)
	if p.problems.HasErrors() {
		return nil, p.problems
	}
	if printPlan := e.cfg.Review; printPlan != nil && upgrade.interruption(ctx) == nil && p.plan.Blocked() == nil {
		_, _ = printPlan(p.plan) // A terminal that is gone must not keep a node out of service.
	}

	// The second run starts with an approved plan, and with the upgrade's pool of workers (crew) and lease.
	second := e.newRun(b, upgrade.stopper, upgrade.state)
	second.plan, second.approved = p.plan, approve(p.plan)
	second.crew, second.lease = upgrade.crew, upgrade.lease
	second.courses = p.plan.Blocks // the approved order of the hosts
	return second, cmp.Or(upgrade.interruption(ctx), p.plan.Blocked())
}

// recordRefusal writes to the report why planning has failed, and how the user can override that. second is nil if there is no plan.
func (k *rollback) recordRefusal(ctx context.Context, second *run, err error) {
	report := k.run.e.rollbacks.read().Last
	if k.run.interruption(ctx) != nil {
		return // The rollback stays started, so that a resume performs it.
	}
	report.State, report.Problem = rollbacks.Refused, endReason(err)
	if second != nil {
		refusals := second.summary(second.plan, nil).Refused
		report.Override = cmp.Or(lists.Map(refusals, func(r *module.Refusal) string { return r.Override })...)
	}
	k.run.e.reportRollback(ctx, report)
}

// recordEnd records the outcome. Here and in its helpers, k.run is the second run. failure is that run's error, or nil.
func (k *rollback) recordEnd(ctx context.Context, failure error) {
	if k.run.stopped() != nil || ctx.Err() != nil {
		return // An interrupted rollback has no outcome yet. A resume continues it.
	}
	report := k.run.e.rollbacks.read().Last // The latest progress report names the hosts to roll back.
	failedOnHosts := failure != nil && k.hasUnfinishedHosts(report.Hosts)
	if failure == nil {
		failure = k.checkHealth(ctx)
	}
	switch {
	case failure == nil:
		report.State, report.Problem = rollbacks.Healthy, ""
	case failedOnHosts:
		report.State, report.Problem = rollbacks.Failed, k.describeProblem(failure)
	default:
		report.State, report.Problem = rollbacks.DoneWithProblems, k.describeProblem(failure)
	}
	k.run.e.reportRollback(ctx, report)
}

// hasUnfinishedHosts is false if all hosts are done, or if the plan lists them all as idle, with nothing to roll back.
func (k *rollback) hasUnfinishedHosts(hosts []string) bool {
	return !k.allHostsDone && slices.ContainsFunc(k.run.plan.Blocks, func(b BlockPlan) bool { return len(b.Idle) < len(hosts) })
}

// describeProblem prefers a task's own error, which is more precise than the run's.
func (k *rollback) describeProblem(failure error) string {
	firstTaskError := cmp.Or(lists.Map(k.run.b.hosts, k.failureOn)...)
	return cmp.Or(firstTaskError, endReason(failure))
}

// checkHealth finds what the rollback's own checks do not see: guests that are down, pending undos and open incidents.
func (k *rollback) checkHealth(ctx context.Context) error {
	r := k.run
	if down := r.e.verdict.failure(); down != nil {
		return down
	}
	if p, found := lists.Find(r.undos.listPending(), func(p pendingUndo) bool { return p.Run == r.e.cfg.RunID }); found {
		return errors.New("left in place: " + p.Left().Describe())
	}
	// A rolling block may have a watch, which looks for incidents. The first watch suffices, because it is given all hosts.
	for _, block := range RollingBlocks(r.b.rb.Steps) {
		if w := r.e.newBlockWatch(r.b, block, r.b.hosts, nil); w != nil {
			r.e.dropAllCachedReads()
			findOpenIncidents := func(t module.Target) error { return w.Remaining(ctx, t) }
			return w.runCheck(ctx, &target{e: r.e, b: r.b}, findOpenIncidents)
		}
	}
	return nil
}

// completeSummary extends the upgrade's summary s. It takes the upgrade's status and error, and returns the final ones.
func (k *rollback) completeSummary(s *event.Summary, status event.Status, err error) (event.Status, error) {
	e := k.run.e
	history := e.rollbacks.read()
	k.addRollbackSteps(s)

	// An upgrade that has needed a rollback has failed, even if the rollback has succeeded.
	report := history.Last // the latest report on the rollback's progress, if there is any
	triedRollback := report.State != ""
	if triedRollback && status != event.Cancelled {
		status = event.Failed
		if _, lostLease := errors.AsType[*LostLeaseError](err); !lostLease {
			err = &RunError{Status: event.Failed, Reason: report.Outcome() + ": " + report.Cause}
		}
	}

	// The command is suggested after any failure that leaves upgraded hosts, even without an automatic rollback.
	report.Ahead = history.Ahead()
	report.Flags, report.Arguments = e.rollbackFlags()
	suggestsCommand := isFailure(status) && len(report.Ahead) > 0
	if k.hasOnlyCephFailed(k.run.b.hosts, slices.Concat(s.Refused, refusals(err))) {
		report.Ahead = nil // the flags still serve a rollback that the user decides on
	}
	if triedRollback || suggestsCommand {
		s.Rollback = &report
	}
	return status, err
}

func (k *rollback) addRollbackSteps(s *event.Summary) {
	for _, r := range k.secondRuns {
		ofRollback := r.summary(r.plan, r.failureOrStop())
		s.Steps = append(s.Steps, ofRollback.Steps...)
		s.Refused = append(s.Refused, ofRollback.Refused...)
	}
}

// rollbackFlags returns the flags of the suggested command. They repeat the upgrade's cluster, accepted problems and arguments.
func (e *Engine) rollbackFlags() (flags string, arguments []string) {
	runbook := e.rollbacks.upgrade
	if runbook.Cluster != nil && len(runbook.Site.Clusters) > 1 {
		flags = " --cluster " + runbook.Cluster.Name
	}
	flags += remedy.Flags(permit.AcceptFlag, e.cfg.Invocation.Accept)
	for _, block := range RollingBlocks(runbook.Steps) {
		if block.RollbackFlags != "" {
			return flags + block.RollbackFlags, block.RollbackArguments
		}
	}
	return flags, nil
}

// rollbackNote is shown in the plan of a rolling block that rolls back failed hosts automatically.
const rollbackNote = "If a node fails or has an incident after its installation, it is rolled back without another " +
	"approval, even outside the window. The rollback may drain and reboot the node again, with the same guest policies. A VM that has " +
	"started on a newer QEMU needs the policy \"shutdown\"."

// announceRollback adds notes to the plan of a rolling block: the block's own, rollbackNote, and one for each orphaned undo.
// It fails the plan of a script that asks for an automatic rollback.
func (p *planner) announceRollback(block *Rolling, bp *BlockPlan) {
	notes := slices.Clone(block.Notes)
	hasAutomaticRollback := len(block.Rollback) > 0
	if hasAutomaticRollback && len(bp.Order) > 0 {
		notes = append(notes, rollbackNote)
	}
	for _, host := range bp.Order { // the hosts with work
		for _, orphan := range p.e.orphanedUndos(p.b, block, host, p.e.inherited()) {
			const format = "When %s is back in service, pxrun runs a pending undo of run %s: %s."
			notes = append(notes, fmt.Sprintf(format, host, orphan.Run, orphan.Undo.Summary))
		}
	}
	bp.Impact.Warnings = slices.Concat(bp.Impact.Warnings, notes)
	if details := bp.Showing; details != nil && len(notes) > 0 { // the tables and notes that the plan shows for the block
		details.Notes = slices.Concat(details.Notes, notes)
	}
	if hasAutomaticRollback && p.b.scripted {
		bp.Error = `on_node_failure = "rollback" is not available in a script: ` +
			`catch the failure with pcall(), and call task("rollback")`
	}
}

// RollsBack reports whether the task's rolling block has a task that downgrades packages. For a task outside a rolling
// block, it searches the built-in runbook to which the task belongs.
func (t *target) RollsBack() bool {
	if t.n.isInRollingBlock() {
		return t.b.rollsBack(t.n.block)
	}
	builtInRunbook := t.n.task.Procedure
	if builtInRunbook == "" { // The task is one of the site's own.
		return false
	}
	return slices.ContainsFunc(t.b.nodes, func(other *node) bool {
		return other.downgrades() && other.task.Procedure == builtInRunbook
	})
}

func (b *book) rollsBack(block *Rolling) bool {
	return slices.ContainsFunc(b.nodes, func(n *node) bool { return n.block == block && n.downgrades() })
}

// downgrades reports whether the task will run the module that installs the old packages.
func (n *node) downgrades() bool {
	isDowngradeModule := n.spec.Name == rollbacks.Module && n.spec.Purpose == module.Procedure
	return isDowngradeModule && n.isSelectedForRun()
}

// RollsItselfBack reports whether the task is part of the automatic rollback of this run's own upgrade.
func (t *target) RollsItselfBack() bool { return t.b.isRollback() }

// isRollback reports whether the runbook is the automatic rollback of a failed upgrade.
func (b *book) isRollback() bool { return b.rb.rescue }

// InRun reports whether the user's --limit, and the hosts of a calling runbook, include a host.
func (t *target) InRun(host string) bool {
	// An automatic rollback saves the user's limit, and then replaces Config.Limit with a narrower one.
	limit := t.e.rollbacks.userLimit
	if limit == nil {
		limit = &t.e.cfg.Limit
	}
	withinLimit := len(*limit) == 0 || slices.Contains(*limit, host)
	return withinLimit && !t.n.excludes(host)
}

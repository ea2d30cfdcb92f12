package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// With on_node_failure = "rollback", a rolling upgrade reinstalls the previous package versions on a host that fails:
//
//  1. The upgrade chooses the hosts, and writes that to the journal, so that the decision survives a crash (this file).
//  2. The block's rollback steps are planned and performed as a second run, under the same lease (rollback_steps.go).
//  3. The outcome is recorded, and added to the upgrade's summary (rollback_outcome.go).
//
// The state of the rollback is the latest rollbacks.Report in the journal.

// rollback holds a run's state for these three steps. Both the upgrade's run and the second run have one.
type rollback struct {
	run *run // the run that this value belongs to
	// secondRun is set in the upgrade's run. It is the second run, once that has begun.
	secondRun *run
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

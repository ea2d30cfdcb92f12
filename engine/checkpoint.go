package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// Checkpoint divides the top-level steps of a runbook. While the steps before it have work to do, those after it are not
// planned. When the run gets there, they get a plan and an approval of their own.
type Checkpoint struct {
	// Name describes the steps after the checkpoint in the approval prompt.
	Name string
}

func (*Checkpoint) step() {}

// SecondPlan is TaskPlan.Deferred of the tasks after a Checkpoint.
const SecondPlan = "gets a plan and an approval of its own when the tasks before it are done"

// deferAfterCheckpoint reports whether the plan ends at c, and if so lists the remaining tasks as deferred. An
// unattended takeover (Config.FinishBegun) always ends its plan there, because nobody would review those tasks.
func (p *planner) deferAfterCheckpoint(c *Checkpoint, rest []Step) bool {
	if p.isDriftCheck() { // A drift comparison changes nothing, so it can plan all steps.
		return false
	}
	if p.isEmptySoFar() && !p.e.cfg.FinishBegun {
		return false
	}
	for _, task := range (&Runbook{Steps: rest}).Tasks() {
		n := p.b.byTask[task]
		tp := TaskPlan{Step: n.task.Path, Module: n.spec.Name, Deferred: SecondPlan, Code: reasons.SecondPlan}
		if whyExcluded := n.left; whyExcluded != "" { // by tags or the selection
			tp.Deferred, tp.Skipped, tp.Code = "", whyExcluded, n.leftCode
		}
		p.plan.Tasks = append(p.plan.Tasks, tp)
	}
	p.plan.until = c
	return true
}

// passCheckpoint plans the steps after c and asks for their approval. It reports whether the run may continue.
func (r *run) passCheckpoint(ctx context.Context, c *Checkpoint) bool {
	if r.plan == nil || r.plan.until != c { // The plan did not end here, so no steps await a second plan.
		return true
	}
	err := r.planAfterCheckpoint(ctx, c)
	if err == nil {
		return true
	}
	if r.stopped() != nil { // An interrupted run has not failed.
		return false
	}
	status := event.Refused
	if blocked, ok := errors.AsType[*BlockedError](err); ok {
		status = blocked.Status
	}
	r.fail(status, fmt.Sprintf("the run ended before %s: %v", c.Name, err))
	return false
}

// planAfterCheckpoint reconnects to the hosts, plans the remaining steps, and has that second plan approved.
func (r *run) planAfterCheckpoint(ctx context.Context, c *Checkpoint) error {
	if err := r.reconnectAtCheckpoint(ctx); err != nil {
		return err
	}
	steps := r.b.rb.Steps
	plan, err := r.makeSecondPlan(ctx, steps[slices.Index(steps, Step(c))+1:])
	if err != nil {
		return err
	}
	if err := errors.Join(r.interruption(ctx), r.approveSecondPlan(ctx, c, plan)); err != nil {
		return err
	}
	r.adoptSecondPlan(ctx, plan)
	return nil
}

// reconnectAtCheckpoint forgets what is known of the hosts, because the earlier steps may have replaced or started a machine.
func (r *run) reconnectAtCheckpoint(ctx context.Context) error {
	for _, task := range r.b.nodes {
		task.mu.Lock()
		clear(task.calls) // The cached arguments may use the old machine's facts.
		task.mu.Unlock()
	}
	r.e.links.anew() // drops cached reads and connection failures
	r.e.reach(ctx, r.b)
	r.e.excludeUnreachableNodes(ctx, r.b)
	// Release the lease and take it again, so that it includes the hosts that now answer.
	retakeLease := r.unlock()
	return retakeLease()
}

// makeSecondPlan plans steps with the results that the run has so far.
func (r *run) makeSecondPlan(ctx context.Context, steps []Step) (*Plan, error) {
	plan := &Plan{Format: PlanFormat, Created: r.e.cfg.Clock.Now(), Runbook: r.plan.Runbook, Cluster: r.plan.Cluster, Source: r.plan.Source}
	p := r.e.newPlanner(r.b, plan, r.results.view())
	p.crew = r.crew // Share the run's worker pool.
	p.quiet = true  // Events would show the steps as begun.
	p.steps(ctx, steps, nil, nil)
	// These checks need the plans of all tasks.
	p.runLateChecks(ctx)
	p.warnOfDuplicateKeys(ctx)
	p.recordFinalSetbacks()
	if p.problems.HasErrors() {
		return nil, p.problems
	}
	return p.plan, nil
}

// adoptSecondPlan replaces the deferred tasks at the end of the run's plan with their approved plan.
func (r *run) adoptSecondPlan(ctx context.Context, plan *Plan) {
	r.e.approvePackages(ctx, r.b)
	// The run must not reuse what the plan has selected or read.
	forgetPlannedHosts(r.b.nodes[len(r.b.nodes)-len(plan.Tasks):])
	r.e.links.anew()
	// Replace the placeholders of deferAfterCheckpoint.
	maps.DeleteFunc(r.approved, func(_ taskHostItem, h *HostPlan) bool { return h.Code == reasons.SecondPlan })
	maps.Copy(r.approved, approve(plan))
	r.courses = plan.Blocks // the approved plans of the rolling blocks
	copy(r.plan.Tasks[len(r.plan.Tasks)-len(plan.Tasks):], plan.Tasks)
	r.plan.until = plan.until // the next checkpoint that needs a plan, or nil
}

// approveSecondPlan shows a second plan, and asks unless it is approved already.
func (r *run) approveSecondPlan(ctx context.Context, c *Checkpoint, p *Plan) (err error) {
	approved := false
	if r.e.cfg.Review != nil && r.interruption(ctx) == nil {
		if approved, err = r.e.cfg.Review(p); err != nil {
			return err
		}
	}
	if err := p.Blocked(); err != nil || approved || p.Empty() {
		return err
	}
	return r.askConfirmation(ctx, PausePoint{Host: r.b.hosts[0], Question: c.approvalQuestion(p)})
}

// approvalQuestion includes the plan, because a person who answers from another terminal sees only the question.
func (c *Checkpoint) approvalQuestion(p *Plan) string {
	var lines []string
	for _, t := range p.Tasks {
		if t.Deferred != "" {
			lines = append(lines, t.Step+", planned just before it runs")
		}
		for _, h := range t.Hosts {
			if h.isDeferred() {
				lines = append(lines, fmt.Sprintf("%s on %s, planned just before it runs", t.Step, h.Host))
			}
			for _, change := range h.Changes {
				lines = append(lines, strings.TrimSpace(withRisk(change)+" "+h.Condition))
			}
		}
	}
	return fmt.Sprintf("Apply %s with these changes?\n- %s\n", c.Name, strings.Join(lines, "\n- "))
}

func withRisk(c module.Change) string {
	text := c.Host + ": " + c.Text()
	if c.Risk != module.RiskNone {
		text += " (" + string(c.Risk) + ")"
	}
	return text
}

// isEmptySoFar reports whether the plan has no work yet, ignoring failed keep_going tasks and memo changes.
func (p *planner) isEmptySoFar() bool {
	rest := Plan{Blocks: p.plan.Blocks}
	for _, tp := range p.plan.Tasks {
		if tp.Continue && p.b.byPath(tp.Step).keepsGoing() {
			tp.Hosts = slices.DeleteFunc(slices.Clone(tp.Hosts), HostPlan.hasError)
		}
		tp.Hosts = lists.Map(tp.Hosts, withoutMemos)
		rest.Tasks = append(rest.Tasks, tp)
	}
	return rest.Empty()
}

// memo marks a change that only stores the run's arguments, as a recovery does for its next run. Later tasks can be planned
// before it is made. The module attaches the mark as Change.Intent, which may hold any value.
type memo interface{ IsMemo() }

func withoutMemos(h HostPlan) HostPlan {
	h.Changes = lists.Filter(h.Changes, func(c module.Change) bool {
		_, is := c.Intent.(memo)
		return !is
	})
	return h
}

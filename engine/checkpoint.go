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
	if p.e.cfg.Compare || (p.isEmptySoFar() && !p.e.cfg.FinishBegun) {
		return false
	}
	later := &book{byTask: map[*Task]*node{}}
	later.flatten(rest, nil)
	for _, n := range later.nodes {
		tp := TaskPlan{Step: n.task.Path, Module: n.spec.Name, Deferred: SecondPlan, Code: reasons.SecondPlan}
		if own := p.b.byTask[n.task]; own.left != "" {
			tp.Deferred, tp.Skipped, tp.Code = "", own.left, own.leftCode
		}
		p.plan.Tasks = append(p.plan.Tasks, tp)
	}
	p.plan.until = c
	return true
}

// passCheckpoint plans the steps after c and asks for their approval. It reports whether the run may continue.
func (r *run) passCheckpoint(ctx context.Context, c *Checkpoint) bool {
	if r.plan == nil || r.plan.until != c {
		return true
	}
	err := r.planAfterCheckpoint(ctx, c)
	if err == nil || r.stopped() != nil {
		return err == nil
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
	e, steps := r.e, r.b.rb.Steps
	for _, n := range r.b.nodes { // cached arguments may use the facts of a machine that has been replaced
		n.mu.Lock()
		clear(n.calls)
		n.mu.Unlock()
	}
	e.links.anew()
	e.reach(ctx, r.b)
	e.excludeUnreachableNodes(ctx, r.b)
	retakeLease := r.unlock()
	if err := retakeLease(); err != nil { // hosts that answer again join the lease
		return err
	}
	plan := &Plan{Format: PlanFormat, Created: e.cfg.Clock.Now(), Runbook: r.plan.Runbook, Cluster: r.plan.Cluster, Source: r.plan.Source}
	p := e.newPlanner(r.b, plan, r.results.view())
	p.crew = r.crew
	p.quiet = true
	p.steps(ctx, steps[slices.Index(steps, Step(c))+1:], nil, nil)
	p.runLateChecks(ctx)
	p.warnOfDuplicateKeys(ctx)
	p.recordFinalSetbacks()
	if p.problems.HasErrors() {
		return p.problems
	}
	if err := errors.Join(r.goOn(ctx), r.approveSecondPlan(ctx, c, p.plan)); err != nil {
		return err
	}
	r.adoptSecondPlan(ctx, p.plan)
	return nil
}

// adoptSecondPlan replaces the deferred tasks at the end of the run's plan with their approved plan.
func (r *run) adoptSecondPlan(ctx context.Context, plan *Plan) {
	r.e.approvePackages(ctx, r.b)
	forgetPlannedHosts(r.b.nodes[len(r.b.nodes)-len(plan.Tasks):])
	r.e.links.anew()
	maps.DeleteFunc(r.approved, func(_ approvedKey, h *HostPlan) bool { return h.Code == reasons.SecondPlan })
	maps.Copy(r.approved, approve(plan))
	r.courses = plan.Blocks
	copy(r.plan.Tasks[len(r.plan.Tasks)-len(plan.Tasks):], plan.Tasks)
	r.plan.until = plan.until
}

// approveSecondPlan shows a second plan, and asks unless it is approved already.
func (r *run) approveSecondPlan(ctx context.Context, c *Checkpoint, p *Plan) (err error) {
	approved := false
	if r.e.cfg.Review != nil && r.goOn(ctx) == nil {
		if approved, err = r.e.cfg.Review(p); err != nil {
			return err
		}
	}
	if err := p.Blocked(); err != nil || approved || p.Empty() {
		return err
	}
	// The question includes the plan, because a person who answers from another terminal sees only the question.
	var lines []string
	for _, t := range p.Tasks {
		if t.Deferred != "" {
			lines = append(lines, t.Step+", planned just before it runs")
		}
		for _, h := range t.Hosts {
			if h.Deferred != "" {
				lines = append(lines, fmt.Sprintf("%s on %s, planned just before it runs", t.Step, h.Host))
			}
			for _, change := range h.Changes {
				lines = append(lines, strings.TrimSpace(withRisk(change)+" "+h.Condition))
			}
		}
	}
	text := fmt.Sprintf("Apply %s with these changes?\n- %s\n", c.Name, strings.Join(lines, "\n- "))
	return r.askConfirmation(ctx, PausePoint{Host: r.b.hosts[0], Question: text})
}

func withRisk(c module.Change) string {
	text := c.Host + ": " + c.Text()
	if c.Risk != module.RiskNone {
		text += " (" + string(c.Risk) + ")"
	}
	return text
}

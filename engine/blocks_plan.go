package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/zclconf/go-cty/cty"
)

// A block groups tasks as in Ansible: its rescue section runs if the body fails, and its always section runs in either case.
// This file predicts which of those tasks (nodes) will run. node.place lists the blocks around a task.
//
// Before planning a task, the planner calls planSkipInBlock. Afterwards, adjustPlanForBlock keeps a rescued or ignored error
// from blocking the plan, and noteBlockFailures records for the later tasks whether the task will or may fail.

// plannedFailures holds the task failures in blocks that the plan predicts. The planner uses them to decide which
// body, rescue and always tasks will run. Every certain failure is also listed as possible.
type plannedFailures struct{ certain, possible blockFailures }

// blockPrediction is the part of a HostPlan that is about blocks and ignored failures.
type blockPrediction struct {
	// cause is the error behind HostPlan.Error. failedOutputs are the outputs that the task produced when it failed.
	cause         error
	failedOutputs cty.Value
	// failureDeferred means that planning the task failed, but that this does not block the plan. handled means that the
	// runbook ignores or rescues the failure.
	failureDeferred, handled bool
	// isUnneededRescue marks the plan of a rescue task whose block is not expected to fail. The plan covers all items.
	isUnneededRescue bool
	// skippedByBlock says that the block skips the task on this host.
	skippedByBlock bool
}

// failsForCertain reports whether the plan expects the run to meet the same failure.
func (h HostPlan) failsForCertain() bool { return h.failureDeferred && h.result != nil }

func rescueCondition(block *flow.Block) string { return "if block " + block.Name + " fails" }

// planSkipInBlock is the plan of a task that its block skips on a host; nil if the task may run.
func (p *planner) planSkipInBlock(n *node, host string) []HostPlan {
	if len(n.place) == 0 {
		return nil
	}
	hp := HostPlan{Host: host}
	switch {
	case p.failures.certain.decide(n, host) == flow.Bypassed:
		hp.Skipped = "an earlier task of its block fails"
	case !flow.IsNeeded(n.place, p.failures.possible.failuresBefore(n, host)):
		hp.Skipped = "no task fails, so \"rescue\" tasks are not needed"
		hp.Condition = rescueCondition(n.place.RescueOf())
		hp.isUnneededRescue = true
	default:
		return nil
	}
	hp.skippedByBlock = true
	hp.result = &HostResult{Status: event.Skipped}
	return []HostPlan{hp}
}

// withRescueCondition marks the condition of a rescue task as unknown, because only the run shows whether the block
// fails. Other calls are returned unchanged.
func (p *planner) withRescueCondition(n *node, c *call) *call {
	block := n.place.RescueOf()
	if block == nil || c.skip != "" {
		return c
	}
	// A plan without conditional changes treats a rescue task as an ordinary one if its block is certain to fail.
	if !p.showsLikelyChanges() && p.failures.certain.decide(n, c.host) == flow.Runs {
		return c
	}
	return &call{host: c.host, item: c.item, facts: c.facts, unknown: "it runs " + rescueCondition(block), unknownCondition: true}
}

// leavesFailureToRun reports whether the plan stays valid despite a task's error. That is the case if the runbook
// handles the error, or if a resume is in the middle of the task's block and must finish it.
func (p *planner) leavesFailureToRun(n *node, host string, err error) bool {
	if err == nil || !n.isInBlockOrIgnored() {
		return false
	}
	return n.handlesError(err) || (statusOf(err) != event.Unreachable && p.b.past.isInsideBlock(n, host))
}

// adjustPlanForBlock defers a failure that the runbook handles. It also makes the task's changes conditional if an
// earlier failure in the block may skip the task.
func (p *planner) adjustPlanForBlock(n *node, hp *HostPlan) {
	replaysInBlock := hp.replaysFailure && len(n.place) > 0
	if hp.Error != "" && (p.leavesFailureToRun(n, hp.Host, hp.cause) || replaysInBlock) {
		p.deferFailure(n, hp)
	}
	hp.cause = nil // Only deferFailure needs these two fields.
	hp.failedOutputs = cty.NilVal
	failure, mayBeBypassed := lists.Find(p.failures.possible.failuresBefore(n, hp.Host), func(f flow.Failure) bool { return f.Bypasses(n.place) })
	if !mayBeBypassed || hp.Skipped != "" || hp.Error != "" {
		return
	}
	if len(hp.Changes) > 0 {
		hp.Condition = cmp.Or(hp.Condition, "unless block "+cmp.Or(failure.Rescuer, failure.Place.Outermost()).Name+" has failed")
	}
	// The task may be skipped, so later tasks must not take its result as certain.
	if hp.result != nil && !hp.result.Forecast {
		hp.found = hp.result
		hp.result = nil
	}
}

// deferFailure turns a failed plan into one that leaves the task to the run.
func (p *planner) deferFailure(n *node, hp *HostPlan) {
	hp.failureDeferred = true
	hp.handled = n.handlesError(hp.cause)
	// A failure gets a result only if it is certain (see failsForCertain). A replayed failure already has one.
	mayPassInRun := p.mayPassInRun(n, hp)
	if !hp.replaysFailure && !mayPassInRun {
		hp.result = &HostResult{Status: hp.status(), Failed: true, Error: hp.Error, Outputs: hp.failedOutputs}
	}
	text := "the task currently fails"
	why := oneLineReason(hp.Refused, hp.Error)
	if hp.replaysFailure {
		text = "the task failed earlier in this run"
		why = oneLineReason(nil, hp.result.Error)
	}
	if hp.handled {
		text += fmt.Sprintf(", and the failure is %s", n.handledStatus())
	}
	if p.e.cfg.Compare && n.performsAction() {
		hp.Skipped = text
	} else {
		hp.Deferred = text + ": " + why
	}
	hp.Error = ""
	hp.Refused = nil
	hp.args = nil
}

// mayPassInRun reports whether a task that fails now may find another state, or get other arguments, in the run.
func (p *planner) mayPassInRun(n *node, hp *HostPlan) bool {
	onlyLooksForWork := p.weighs
	inRollingOrParallel := n.block != nil || n.branches != nil
	if inRollingOrParallel && !onlyLooksForWork { // Another host or branch may go first.
		return true
	}
	return hp.guessed || p.changed.Affecting(hp.reader, p.comesBefore(n, hp.Host)) != nil
}

// noteBlockFailures records how a task may fail, for the later tasks of its block.
func (p *planner) noteBlockFailures(n *node, hosts []string, plans []HostPlan) {
	if len(n.place) == 0 || n.task.OnFailure == Ignore {
		return
	}
	for _, h := range plans {
		// A failure matters to later tasks only if the run survives it, through on_failure or a rescue section.
		goesOn := n.task.OnFailure == Continue || n.keepsGoing()
		certain := h.failsForCertain() || (h.Error != "" && goesOn)
		mayAct := len(h.Changes) > 0 || h.Deferred != "" || h.Condition != ""
		mayFail := mayAct && !h.skippedByBlock && !p.e.cfg.Compare
		possible := mayFail && (n.handledStatus() != "" || goesOn)
		dropsHost := h.failsForCertain() && !h.handled && !n.keepsGoing()
		concerned := []string{h.Host}
		if (n.whole() || n.once()) && !h.Unreachable { // One plan stands for all hosts of a cluster-wide or run_once task.
			concerned = hosts
		}
		for _, host := range concerned {
			f := blockFailure{n: n, host: host, rescued: h.handled || !certain}
			if certain {
				p.failures.certain.add(f)
			}
			if certain || possible {
				p.failures.possible.add(f)
			}
			if dropsHost && n.block == nil {
				p.dropped[host] = cmp.Or(p.dropped[host], n.task.Path)
			}
		}
	}
}

// noteUnknownHosts records that a task whose hosts only the run knows may fail on any host.
func (p *planner) noteUnknownHosts(n *node) {
	p.noteBlockFailures(n, p.b.hosts, lists.Map(p.b.hosts, func(host string) HostPlan { return HostPlan{Host: host, Deferred: noHosts} }))
}

// droppedByTask returns the path of the failed task that removes a host from the run before task n. It returns "" if
// the host still runs n.
func (p *planner) droppedByTask(n *node, host string) string {
	step := p.dropped[host]
	if step != "" && len(n.place) > 0 && n.sharesBlockWith(p.b.byPath(step)) && !p.unreachable(host) {
		return ""
	}
	return step
}

// callIfItRuns evaluates a task. With assume, a condition that only the run knows is taken to hold.
func (n *node) callIfItRuns(s Scope, assume bool) *call {
	c := n.callOf(s)
	if c.unknownCondition && assume {
		return n.evaluate(s, nil)
	}
	return c
}

// conditionPrecedesBlock reports whether the run can evaluate a task when its rolling block begins.
func (n *node) conditionPrecedesBlock(b *book) bool {
	return !slices.ContainsFunc(n.task.refers(nil), func(r Ref) bool {
		source := b.byPath(r.Path)
		return source != nil && source.block == n.block
	})
}

func isSkippedByBlock(plans []HostPlan) bool {
	return slices.ContainsFunc(plans, func(h HostPlan) bool { return h.skippedByBlock })
}

package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A Lua script calls an HCL runbook that reads a guest's state, stops the guest, fails at some work, and would then start the
// guest if it was running. A resume retries the call from its first task. The read now says "stopped", so the start would be
// skipped. Always keeping the first result is wrong too, because the user may have repaired what the task has read.
//
// This file therefore plans the call in advance, and compares each result that is still needed with the first one. If they may
// differ, the user chooses: continue keeps the first result, and start-over uses the new one.

// callReview is the outcome of that comparison. Its zero value keeps no result.
type callReview struct {
	items []resume.Item
	// kept has the tasks that keep their first results, except for the for_each items in renewed.
	kept    []resultSource
	renewed []taskHostItem
}

// ReviewCall returns a resume's decisions and questions about the first results of steps that a script is going to retry.
// If there is a question, it also lists the finished commands that each choice would repeat. It changes nothing.
func (s *Series) ReviewCall(ctx context.Context, steps []Step) []resume.Item {
	review := s.reviewCall(ctx, steps)
	if review.unansweredDoubt() == nil {
		return review.items
	}
	return append(review.items, s.doubtsAboutRepeats(ctx, steps, review)...)
}

// readRetriedCall returns a new book for the steps, or nil if no earlier process has attempted their call, even in another Lua step.
func (s *Series) readRetriedCall(ctx context.Context, steps []Step) *book {
	scriptCall := replay.CallOf(ctx)
	if s.e.cfg.Past == nil || (!scriptCall.MayBeRetried() && len(scriptCall.EarlierStems()) == 0) {
		return nil
	}
	rb := s.rb
	rb.Steps = steps
	b, problems := s.e.readBook(&rb)
	if problems.HasErrors() {
		return nil // Series.Do reports the problems when it runs the steps.
	}
	b.scripted = true
	b.scriptCall = scriptCall
	b.past = nil
	return b
}

func (s *Series) reviewCall(ctx context.Context, steps []Step) (review callReview) {
	b := s.readRetriedCall(ctx, steps)
	if b == nil {
		return review
	}
	needed := s.e.neededResults(b)
	if len(needed) == 0 {
		return review
	}
	s.e.loadFollowUpsOfCall(b)
	p, _ := s.planBook(ctx, b, nil)
	for _, source := range needed {
		n := b.byPath(source.path)
		for _, hp := range plansOf(p.plan, n, source.host) {
			first := s.e.loadFirstResult(b, n, source.host, hp.Item)
			if b.mayRenewResult(n, first, hp) {
				review.renewed = append(review.renewed, taskHostItem{source.path, source.host, hp.Item})
			} else {
				review.items = append(review.items, s.e.doubtAboutResult(b, n, first, hp))
			}
		}
	}
	if s.e.cfg.OnDoubt == resume.ChoiceContinue || review.unansweredDoubt() != nil { // A question shows what continue would do.
		review.kept = needed
	}
	return review
}

// plansOf returns the plans of a task's items on a host. If there are none, it returns one plan without a result.
func plansOf(p *Plan, n *node, hostKey string) []HostPlan {
	task := lists.First(p.Tasks, func(t TaskPlan) bool { return t.Step == n.task.Path })
	plans := lists.Filter(task.Hosts, func(hp HostPlan) bool { return n.hostKey(hp.Host) == hostKey })
	if len(plans) == 0 {
		return []HostPlan{{Host: hostKey}}
	}
	return plans
}

// presentResult returns the result that a planned task has on the host as it is now. known is false if only the run can tell.
func (h HostPlan) presentResult() (_ HostResult, known bool) {
	if h.hasError() {
		return HostResult{Failed: true, Outputs: h.failedOutputs}, true
	}
	result := cmp.Or(h.resultInCurrentState, h.result)
	if result == nil || result.Forecast || len(h.Changes) > 0 {
		return HostResult{}, false
	}
	return *result, true
}

// mayRenewResult reports whether the retry may replace a first result without a question.
func (b *book) mayRenewResult(n *node, first firstResult, hp HostPlan) bool {
	staysSkipped := hp.isSkipped() && first.Digest == ""
	restoresDeclaredState := len(hp.Changes) > 0 && !hp.footprint.IsCommand &&
		!slices.ContainsFunc(hp.Changes, func(c module.Change) bool { return c.Imperative })
	selectsWork := func(user *node) bool { return user.task.Condition != "" || user.task.Items != nil }
	// An output that differs every time, like that of date or mktemp, matters only to a task with a condition or a for_each.
	variesHarmlessly := (hp.footprint.Volatile || hp.footprint.VolatileOutput) && !slices.ContainsFunc(b.usersOf(n), selectsWork)
	present, known := hp.presentResult()
	isSame := known && b.resultDigest(n, present) == first.Digest
	return staysSkipped || restoresDeclaredState || variesHarmlessly || isSame
}

// doubtAboutResult returns the question about a result, or the decision if the user has already chosen.
func (e *Engine) doubtAboutResult(b *book, n *node, first firstResult, hp HostPlan) resume.Item {
	item := resume.Item{
		Decision: resume.Decide(resume.History{Finished: true, AnswerChanged: true}, e.cfg.OnDoubt),
		Work:     "the result of task " + n.nameInScriptLog(),
		Host:     hp.Host,
	}
	if hp.Item != "" {
		item.Work += "[" + hp.Item + "]"
	}
	if item.Action != resume.Ask { // Only a plan with a question may show host output, because that plan is not stored.
		return item
	}
	if !first.Reusable {
		item.OldLost = true
		item.Work += ": first restore the state that this task found"
		return item
	}
	show := func(r HostResult) string {
		switch {
		case r.Failed:
			return "(fails)"
		case !n.outputsUsed():
			return "(passes)"
		}
		return e.showOutputs(b, n, nil, r.Outputs)
	}
	now := "(known only when the task runs again)"
	if present, known := hp.presentResult(); known {
		now = show(present)
	}
	item.KeepsOld = true
	item.Old, item.New = excerpts(show(first.result()), now)
	return item
}

// unansweredDoubt returns an error for the first open question, or nil. The error stops a call whose doubt arises only during the run.
func (r callReview) unansweredDoubt() error {
	for _, item := range r.items {
		if item.Action != resume.Ask {
			continue
		}
		if item.OldLost {
			return fmt.Errorf("the run may have overwritten %s. Then resume with --on-doubt=start-over", item.Work)
		}
		return fmt.Errorf("the run may have overwritten %s. "+
			"Resume with --on-doubt=continue to keep the first result, or with --on-doubt=start-over to use the new result", item.Work)
	}
	return nil
}

// keepFirstResult resumes a task of a called runbook. A task that may change its host still runs, because the call is retried as
// a whole. Only its outputs are replaced.
func (e *Engine) keepFirstResult(b *book, n *node, c *call) resumption {
	path, host := n.task.Path, n.hostKey(c.host)
	if !slices.Contains(b.review.kept, resultSource{path, host}) || slices.Contains(b.review.renewed, taskHostItem{path, host, c.item}) {
		return resumption{}
	}
	first := e.loadFirstResult(b, n, host, c.item)
	if !first.Reusable {
		return resumption{}
	}
	if result := first.result(); result.Failed {
		return resumption{replayedFailure: &replayedError{Status: result.Status, Text: "the task failed before the resume", Outputs: first.Outputs}}
	}
	return resumption{result: first.result(), replacesOutputs: true, skipped: c.skip != "" || n.changesNothing(c)}
}

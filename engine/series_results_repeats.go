package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resume retries a runbook that a script has called from its first task. If a read in it now has another result, the user must
// choose: "continue" keeps the old result, and "start-over" takes the new one. Either may repeat a finished command. For example,
// "upgrade if the version is old" runs again with the old result. This file lists such commands for the prompt.

// doubtsAboutRepeats says which choice repeats which command. ifContinued has the old results; an empty review keeps none.
func (s *Series) doubtsAboutRepeats(ctx context.Context, steps []Step, ifContinued callReview) []resume.Item {
	byContinue := s.repeatedCommands(ctx, steps, ifContinued)
	byStartOver := s.repeatedCommands(ctx, steps, callReview{})
	return lists.Map(lists.AppendNew(slices.Clone(byContinue), byStartOver...), func(item resume.Item) resume.Item {
		switch {
		case !slices.Contains(byStartOver, item):
			item.Work += " (continue repeats it)"
		case !slices.Contains(byContinue, item):
			item.Work += " (start-over repeats it)"
		default:
			item.Work += " (both choices repeat it)"
		}
		item.Decision = resume.Decision{Action: resume.Ask, Reason: resume.AnswerChanged}
		return item
	})
}

// repeatedCommands plans the steps with the results in review, and lists the planned commands that have already succeeded.
// A task may have had another path in each earlier attempt, so the journal is searched for each of those paths.
func (s *Series) repeatedCommands(ctx context.Context, steps []Step, review callReview) (items []resume.Item) {
	b := s.readRetriedCall(ctx, steps)
	b.review = review
	s.e.loadFollowUpsOfCall(b)
	p, _ := s.planBook(ctx, b, nil)
	made := lists.Filter(s.e.cfg.Past.Progress, func(e progress.Entry) bool { return e.Kind == progress.Made || e.Kind == progress.Unchanged })
	for _, paths := range s.e.loadTaskPaths(b) {
		for _, n := range b.nodes {
			for _, work := range workOf(made, paths.candidatesFor(n.task.Declared, b.taskPaths())) {
				if slices.ContainsFunc(plansOf(p.plan, n, n.hostKey(work.Host)), HostPlan.mayRunCommand) {
					items = lists.AppendNew(items, resume.Item{Work: "task " + n.nameInScriptLog(), Host: work.Host})
				}
			}
		}
	}
	return items
}

func (h HostPlan) mayRunCommand() bool {
	return h.isDeferred() || slices.ContainsFunc(h.Changes, func(c module.Change) bool { return c.Imperative || c.Impact.Opaque })
}

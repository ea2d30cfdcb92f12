package controller

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
)

// showPlanWithAdvice shows a plan, followed by advice about unreachable hosts. In a command for several clusters, the
// user sees one combined plan. A cluster's run then shows its own plan only if that plan is new or blocked.
func (s *session) showPlanWithAdvice(plan *engine.Plan) error {
	defer s.warnOfUnfinishedRun() // last, so that a long plan does not hide it
	if s.req.inCombinedPlan {     // PlanMany shows the plans of several clusters together
		onlyPlanning := !s.hasJournal
		alreadyShown := s.req.Saved != nil // the run follows its part of that combined plan
		if onlyPlanning || (alreadyShown && plan.Blocked() == nil) {
			return nil
		}
	}
	err := s.showPlan(plan)
	if advice := s.unreachableHostsAdvice(plan); advice != "" {
		s.c.View.Info(advice)
	}
	return err
}

// unreachableHostsAdvice explains how to apply a plan without its unreachable hosts. It returns "" if there is no advice.
func (s *session) unreachableHostsAdvice(plan *engine.Plan) string {
	unreachable, dependentTasks, hasOtherProblems := plan.Unreached()
	isReachable := func(host string) bool { return !slices.Contains(unreachable, host) }
	names := strings.Join(unreachable, ", ")
	clusterChosenByUser := s.req.Cluster != "" && !s.req.splitByCluster
	blockFailed := slices.ContainsFunc(plan.Blocks, func(b engine.BlockPlan) bool { return b.Error != "" })
	anyReachable := slices.ContainsFunc(plan.Tasks, func(t engine.TaskPlan) bool { return slices.ContainsFunc(t.On, isReachable) })
	switch {
	case len(unreachable) == 0, !anyReachable:
		return ""
	case clusterChosenByUser: // the user has already narrowed the command to these hosts
		return ""
	case blockFailed: // the gates of the rolling block give their own advice
		return ""
	case len(dependentTasks) > 0:
		return fmt.Sprintf("Task %s requires %s, even with --limit.", path.Base(dependentTasks[0]), names)
	}
	advice := fmt.Sprintf("To apply only the changes that do not need %s, add --limit '!%s'", names, strings.Join(unreachable, ",!"))
	if hasOtherProblems {
		return advice + ", and fix the other problems or undo the edits that cause them."
	}
	return advice + " to the command."
}

package controller

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
)

// showPlanWithAdvice shows a plan, followed by advice about unreachable hosts.
func (s *session) showPlanWithAdvice(plan *engine.Plan) error {
	if s.req.inCombinedPlan && (!s.recorded || s.req.Saved != nil && plan.Blocked() == nil) {
		return nil // see PlanMany
	}
	err := s.showPlan(plan)
	if way := s.unreachableHostsAdvice(plan); way != "" {
		s.c.View.Info(way)
	}
	return err
}

// unreachableHostsAdvice explains how to apply a plan without its unreachable hosts. It returns "" if there is no
// advice.
func (s *session) unreachableHostsAdvice(plan *engine.Plan) string {
	away, needy, more := plan.Unreached()
	answers := func(host string) bool { return !slices.Contains(away, host) }
	names := strings.Join(away, ", ")
	switch {
	case len(away) == 0, s.req.Cluster != "" && !s.req.splitByCluster,
		slices.ContainsFunc(plan.Blocks, func(b engine.BlockPlan) bool { return b.Error != "" }), // its gates say how
		!slices.ContainsFunc(plan.Tasks, func(t engine.TaskPlan) bool { return slices.ContainsFunc(t.On, answers) }):
		return ""
	case len(needy) > 0:
		return fmt.Sprintf("Task %s requires %s, even with --limit.", path.Base(needy[0]), names)
	}
	way := fmt.Sprintf("To apply only the changes that do not need %s, add --limit '!%s'", names, strings.Join(away, ",!"))
	if more {
		return way + ", and fix the other problems or undo the edits that cause them."
	}
	return way + " to the command."
}

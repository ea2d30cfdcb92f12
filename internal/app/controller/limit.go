package controller

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// checkLimit rejects a --limit that leaves the runbook nothing to work on, because such a run would report success.
// It warns of each host that the user has named in vain.
func (s *session) checkLimit(plan *engine.Plan) error {
	// A resume may have only finished work left. Drift plans several runbooks, and judges them together.
	if len(s.req.Limit) == 0 || s.past != nil || s.comparedRunbooks != nil || len(plan.Incomplete) > 0 {
		return nil
	}
	isBuiltIn := runbooks.IsBuiltIn(s.book.Name)
	if !isBuiltIn && lists.Overlap(s.doc.HostsOf(s.book), s.req.Limit) { // One of its own hosts may have no task today.
		return nil
	}
	excluded := excludedByLimit(mainTasks(plan.Tasks, isBuiltIn))
	if s.script != nil && len(plan.Tasks) == 0 {
		excluded = s.script.Hosts // The script's list of hosts was empty.
	}
	if len(excluded) > 0 {
		return Invalid("--limit %s selects none of the hosts that runbook %q works on: %s\nSelect some of these hosts, or remove --limit",
			strings.Join(s.limitPatterns, ","), s.book.Name, strings.Join(excluded, ", "))
	}
	if unused := s.namedInVain(plan); len(unused) > 0 {
		s.warn("--limit names " + strings.Join(unused, ", ") + ", but the runbook has no task for such a host")
	}
	return nil
}

// mainTasks are the tasks that do a runbook's work. A built-in runbook's hooks and preparations only serve its rolling blocks.
func mainTasks(all []engine.TaskPlan, isBuiltIn bool) []engine.TaskPlan {
	if !isBuiltIn {
		return all
	}
	own := lists.Filter(all, func(t engine.TaskPlan) bool { return t.BuiltIn })
	if rolling := lists.Filter(own, func(t engine.TaskPlan) bool { return t.Block != "" }); len(rolling) > 0 {
		return rolling
	}
	return own
}

// excludedByLimit returns the hosts that the tasks would have without the limit, or nil if any task may still run.
func excludedByLimit(tasks []engine.TaskPlan) (hosts []string) {
	for _, t := range tasks {
		if t.Skipped == "" {
			return nil
		}
		hosts = lists.AppendNew(hosts, t.OutsideLimit...)
	}
	return hosts
}

// namedInVain lists the hosts that --limit spells out, and that are no nodes of the cluster on which a built-in runbook works.
// Other runbooks may reach any host through a script or a delegation.
func (s *session) namedInVain(plan *engine.Plan) []string {
	hasExpandedPatterns := s.req.Saved != nil || s.req.Schedule != ""
	if hasExpandedPatterns || !runbooks.IsBuiltIn(s.book.Name) || s.book.Cluster == nil {
		return nil
	}
	return lists.Filter(lists.Common(s.req.Limit, s.limitPatterns), func(host string) bool {
		isInAnotherPart := s.req.splitByCluster && s.otherClusterOf(host) != ""
		hasTask := slices.ContainsFunc(plan.Tasks, func(t engine.TaskPlan) bool { return slices.Contains(t.On, host) })
		return !hasTask && !isInAnotherPart && !slices.Contains(s.book.Cluster.Nodes, host)
	})
}

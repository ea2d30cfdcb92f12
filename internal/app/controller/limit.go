package controller

import (
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/runbooks"
)

// checkLimit rejects a --limit that leaves the runbook nothing to work on, because such a run would report success.
// It also rejects a host that the user has named in vain.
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
	unused := s.namedInVain(plan)
	if len(unused) == 0 {
		return nil
	}
	names := strings.Join(unused, ", ")
	if s.hasChangingScripts() {
		s.warn("--limit names " + names + ", but the runbook has no task for such a host")
		return nil
	}
	return Invalid("--limit names %s, but runbook %q does not work on such a host\nUse --limit %s",
		names, s.book.Name, shellescape.Quote(strings.Join(lists.Without(s.req.Limit, unused...), ",")))
}

// hasChangingScripts reports whether the site's Lua code takes part in the runbook with the right to change hosts. Such a hook,
// or a gate's before and after scripts, can only change the hosts in --limit, and no plan shows which hosts they need.
func (s *session) hasChangingScripts() bool {
	tasks := s.book.Tasks()
	if s.book.Cluster != nil {
		gates, _ := s.doc.BuildGates(s.book.Name, s.book.Cluster.Name) // The tasks that ask an invalid gate report it.
		tasks = append(tasks, gates...)
	}
	return slices.ContainsFunc(tasks, func(t *engine.Task) bool {
		_, isSiteModule := t.Module.(traits.Footprinter)
		return isSiteModule || t.Module.Spec().Name == "lua" || t.Before != nil || t.After != nil
	})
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

// namedInVain lists the hosts that --limit spells out, and on which a built-in runbook does not work. Other runbooks may reach
// any host through a script or a delegation.
func (s *session) namedInVain(plan *engine.Plan) []string {
	hasExpandedPatterns := s.req.Saved != nil || s.req.Schedule != ""
	if hasExpandedPatterns || !runbooks.IsBuiltIn(s.book.Name) {
		return nil
	}
	var used []string
	for _, t := range s.book.Tasks() {
		planned := lists.First(plan.Tasks, func(p engine.TaskPlan) bool { return p.Step == t.Path })
		used = slices.Concat(used, planned.On, planned.OutsideLimit, t.DelegatesOf(planned.On...))
	}
	if len(used) == 0 { // Only the run knows its hosts.
		return nil
	}
	if c := s.book.Cluster; c != nil && lists.Overlap(used, c.Nodes) { // A node without a task may get guests, or be off.
		used = append(used, c.Nodes...)
	}
	return lists.Filter(lists.Common(s.req.Limit, s.limitPatterns), func(host string) bool {
		isInAnotherPart := s.req.splitByCluster && s.otherClusterOf(host) != ""
		return !slices.Contains(used, host) && !isInAnotherPart
	})
}

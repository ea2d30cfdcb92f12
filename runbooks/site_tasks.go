package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
)

// Some decisions depend on what the whole site declares, and not only the current runbook: for example, whether any
// task manages a user that exists in the cluster. This file searches all runbooks for such tasks, and evaluates their
// arguments as far as that is possible without a run. A task whose arguments cannot be determined is returned as
// Opaque, which means that it may declare any object of its module.
//
// In doubt, the search includes a task. It looks at each runbook in two ways:
//
//  1. As a schedule runs it. If the schedule passes arguments, they may change any task, so the tasks are Opaque.
//  2. As it was loaded. This is skipped for a runbook that gets its arguments or cluster from callers, which contain its tasks.

// Tasks returns a function that searches all runbooks for the tasks of given modules on given hosts, without running
// anything. It shows which objects the site declares. running names the runbooks that the current command plans.
func (d *Document) Tasks(running ...string) rights.Site {
	return func(hosts []string, modules ...string) (all rights.Tasks) {
		for _, firstBuild := range d.built {
			isRunning := slices.Contains(running, firstBuild.Name)
			for _, rb := range append([]*engine.Runbook{firstBuild}, d.further[firstBuild.Name]...) { // one build for each cluster
				search := taskSearch{doc: d, rb: rb, hosts: hosts, modules: modules}
				all = append(all, search.findInAllRuns(isRunning)...)
			}
		}
		return all
	}
}

// findInAllRuns returns the runbook's tasks with the arguments of its schedules, and then as it was loaded. isRunning says
// that the current command plans the runbook.
func (s taskSearch) findInAllRuns(isRunning bool) (all rights.Tasks) {
	for _, t := range s.findInScheduledRuns() {
		t.Runbook = s.rb.Name
		all = append(all, t)
	}
	if !isRunning && s.doc.dependsOnCaller(s.rb) {
		return all
	}
	for _, t := range s.findTasks() {
		t.Runbook = s.rb.Name
		t.Running = isRunning && !t.Off // Off means that its condition is always false
		all = append(all, t)
	}
	return all
}

func (d *Document) infoOf(runbook string) RunbookInfo {
	return lists.First(d.Runbooks, func(r RunbookInfo) bool { return r.Name == runbook })
}

// dependsOnCaller reports whether a runbook gets its arguments or its cluster from calling runbooks. The search finds
// its tasks in those callers.
func (d *Document) dependsOnCaller(rb *engine.Runbook) bool {
	used := slices.ContainsFunc(d.Runbooks, func(r RunbookInfo) bool { return slices.Contains(r.Uses, rb.Name) })
	return used && (rb.Cluster == nil || len(d.infoOf(rb.Name).Arguments) > 0)
}

// taskSearch looks in one runbook for the tasks of some modules on some hosts.
type taskSearch struct {
	doc            *Document
	rb             *engine.Runbook
	hosts, modules []string
}

func (s taskSearch) findTasks() (all rights.Tasks) {
	if script := s.doc.ScriptOf(s.rb.Name); script != nil {
		return s.findInScript(script)
	}
	tasks := s.rb.Tasks()
	// An argument may use an earlier result, as in `members = [task.web.id]`. Nothing has run, so ids predicts such IDs.
	ids := newKnownIDs(tasks, s.hosts[0])
	for _, t := range tasks {
		if !slices.Contains(s.modules, t.Module.Spec().Name) {
			continue
		}
		for _, name := range s.hostsOf(t) {
			host, _ := s.doc.Site.Host(name)
			all = append(all, taskPerItem(t, engine.Scope{Host: &host, Results: ids.resultsFor(t)})...)
		}
	}
	return all
}

// matchingHosts returns the given hosts that the search is for. nil means the runbook's hosts.
func (s taskSearch) matchingHosts(hosts []string) []string {
	if hosts == nil && s.rb.Cluster == nil {
		return s.hosts
	}
	if hosts == nil {
		hosts = s.rb.Cluster.Nodes
	}
	return lists.Filter(hosts, func(name string) bool { return slices.Contains(s.hosts, name) })
}

// hostsOf returns the hosts for which the search evaluates a task. If the task's hosts are unknown, any host may match.
func (s taskSearch) hostsOf(t *engine.Task) []string {
	var own []string // nil selects the runbook's hosts
	if t.Hosts != nil {
		if own, _, _ = t.Hosts(engine.Scope{}); own == nil {
			own = s.hosts // only a run knows the task's hosts
		}
	}
	search := s
	isSearched := func(host string) bool { return slices.Contains(s.hosts, host) }
	if slices.ContainsFunc(possibleDelegates(t, nil), isSearched) { // with delegate_to, any host's task may act on a searched host
		search = s.onAllSiteHosts()
	}
	hosts := search.matchingHosts(own)
	if t.Module.Spec().Scope == module.PerCluster && t.When == nil {
		return hosts[:min(1, len(hosts))] // the task runs once, and no condition can exclude the first host
	}
	return hosts
}

// onAllSiteHosts returns a copy of the search that matches every host.
func (s taskSearch) onAllSiteHosts() taskSearch {
	s.hosts = nil
	for _, host := range s.doc.Site.Hosts {
		s.hosts = append(s.hosts, host.Name)
	}
	return s
}

// findInScheduledRuns returns the tasks that the runbook may have when a schedule passes arguments to it.
func (s taskSearch) findInScheduledRuns() rights.Tasks {
	passesArguments := func(sch Schedule) bool { return sch.Runbook == s.rb.Name && len(sch.Arguments) > 0 }
	if !slices.ContainsFunc(s.doc.Schedules, passesArguments) || len(s.matchingHosts(nil)) == 0 {
		return nil
	}
	return s.findInCalledRunbook(s.rb.Name)
}

// findInCalledRunbook returns the tasks of a runbook that a script or a schedule runs, possibly with other arguments.
func (s taskSearch) findInCalledRunbook(runbook string) rights.Tasks {
	called, found := lists.Find(s.doc.built, func(rb *engine.Runbook) bool { return rb.Name == runbook })
	if !found || s.doc.ScriptOf(runbook) != nil {
		return nil
	}
	if len(s.doc.infoOf(runbook).Arguments) > 0 {
		return s.opaqueTasks(lists.Map(called.Tasks(), func(t *engine.Task) string { return t.Module.Spec().Name }))
	}
	s.rb = called
	return s.findTasks()
}

// opaqueTasks returns a task with unknown arguments for each of the modules that the search is for.
func (s taskSearch) opaqueTasks(modules []string) (all rights.Tasks) {
	for _, name := range modules {
		if slices.Contains(s.modules, name) {
			all = append(all, rights.Task{Module: name, Opaque: true})
		}
	}
	return all
}

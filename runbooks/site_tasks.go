package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
)

// Suppose that the cluster has a user alice, and a module must know whether the site declares her. Any runbook may do
// so, and not only the one that is running. This file searches all runbooks for the tasks of some modules, here `user`,
// and evaluates their arguments as far as that is possible without a run.
//
// In doubt, the search includes a task. A task whose arguments are unknown is returned as Opaque, which means that it may
// declare any object of its module.

// Tasks returns the function that makes such a search. running names the runbooks that the current command plans.
func (d *Document) Tasks(running ...string) rights.Site {
	return func(hosts []string, modules ...string) (all rights.Tasks) {
		for _, firstBuild := range d.built {
			isRunning := slices.Contains(running, firstBuild.Name)
			buildPerCluster := append([]*engine.Runbook{firstBuild}, d.further[firstBuild.Name]...)
			for _, rb := range buildPerCluster {
				search := taskSearch{doc: d, rb: rb, hosts: hosts, modules: modules}
				all = append(all, search.findAsScheduled()...)
				all = append(all, search.findAsLoaded(isRunning)...)
			}
		}
		return all
	}
}

// taskSearch looks in one runbook for the tasks of some modules on some hosts.
type taskSearch struct {
	doc            *Document
	rb             *engine.Runbook
	hosts, modules []string
}

// findAsScheduled returns the tasks that the runbook may have when a schedule passes its own arguments to it.
func (s taskSearch) findAsScheduled() rights.Tasks {
	passesArguments := func(sch Schedule) bool { return sch.Runbook == s.rb.Name && len(sch.Arguments) > 0 }
	if !slices.ContainsFunc(s.doc.Schedules, passesArguments) || len(s.matchingRunbookHosts()) == 0 {
		return nil
	}
	tasks := s.findInCalledRunbook(s.rb.Name)
	for i := range tasks {
		tasks[i].Runbook = s.rb.Name
	}
	return tasks
}

// findInCalledRunbook returns the tasks of an HCL runbook that a schedule or a script runs. If the runbook takes arguments,
// their values may alter any task, so all its tasks are Opaque.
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

// findAsLoaded returns the tasks that the runbook has with the arguments with which the current command has loaded it.
func (s taskSearch) findAsLoaded(isRunning bool) (all rights.Tasks) {
	if !isRunning && s.doc.dependsOnCaller(s.rb) {
		return nil // each caller contains these tasks with the right values, and is searched too
	}
	for _, t := range s.findTasks() {
		t.Runbook = s.rb.Name
		t.Running = isRunning && !t.Off // Off means that its condition is always false
		if t.Running && s.doc.ScriptOf(s.rb.Name) != nil && t.Open("ensure") {
			continue // it may be the very removal that asks what the site declares
		}
		all = append(all, t)
	}
	return all
}

// dependsOnCaller reports whether other runbooks call rb, and supply its cluster or its arguments.
func (d *Document) dependsOnCaller(rb *engine.Runbook) bool {
	used := slices.ContainsFunc(d.Runbooks, func(r RunbookInfo) bool { return slices.Contains(r.Uses, rb.Name) })
	return used && (rb.Cluster == nil || len(d.infoOf(rb.Name).Arguments) > 0)
}

func (d *Document) infoOf(runbook string) RunbookInfo {
	return lists.First(d.Runbooks, func(r RunbookInfo) bool { return r.Name == runbook })
}

// findTasks evaluates the runbook's tasks of the searched modules, for each host and each item of their for_each.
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

// hostsOf returns the hosts for which the search evaluates a task.
func (s taskSearch) hostsOf(t *engine.Task) []string {
	declared := s.declaredHosts(t)
	hosts := s.matchingHosts(declared)
	if slices.ContainsFunc(possibleDelegates(t, nil), s.searchesHost) {
		// With `delegate_to = "pve1"`, the task of pve2 acts on pve1. So a search on pve1 needs all of the task's hosts.
		hosts = s.onAllSiteHosts().matchingHosts(declared)
	}
	if t.Module.Spec().Scope == module.PerCluster && t.When == nil {
		return hosts[:min(1, len(hosts))] // the task runs once, and no condition can exclude the first host
	}
	return hosts
}

// declaredHosts returns the hosts that a task names, or nil if it runs on the runbook's hosts.
func (s taskSearch) declaredHosts(t *engine.Task) []string {
	if t.Hosts == nil {
		return nil
	}
	if known := hostsBeforeRun(t.Hosts); known != nil {
		return known
	}
	return s.hosts // only a run knows them, so assume the searched hosts
}

// matchingHosts returns the searched hosts among the declared ones, or among the runbook's hosts if none are declared.
func (s taskSearch) matchingHosts(declared []string) []string {
	if declared == nil {
		return s.matchingRunbookHosts()
	}
	return lists.Filter(declared, s.searchesHost)
}

// matchingRunbookHosts returns the searched hosts in the runbook's cluster, or all of them if it has no cluster.
func (s taskSearch) matchingRunbookHosts() []string {
	if s.rb.Cluster == nil {
		return s.hosts
	}
	return lists.Filter(s.rb.Cluster.Nodes, s.searchesHost)
}

func (s taskSearch) searchesHost(name string) bool { return slices.Contains(s.hosts, name) }

// onAllSiteHosts returns a copy of the search that matches every host.
func (s taskSearch) onAllSiteHosts() taskSearch {
	s.hosts = nil
	for _, host := range s.doc.Site.Hosts {
		s.hosts = append(s.hosts, host.Name)
	}
	return s
}

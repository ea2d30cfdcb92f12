package runbooks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/lua"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// Suppose that the cluster has a user alice, and a module must know whether the site declares her. Any runbook may do
// so, and not only the one that is running. This file searches all runbooks for the tasks of some modules, here `user`,
// and evaluates their arguments as far as that is possible without a run.
//
// In doubt, the search includes a task. A task whose arguments are unknown is returned as Opaque, which means that it may
// declare any object of its module.
//
// A task whose condition is false everywhere is marked Off: the site names the object without managing it. Of a Lua runbook,
// only the literals are known. Of a task's result, only `id` is known, because it equals the argument `id` or else the task's
// name.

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

// taskPerItem returns one entry for each for_each item of a task on one host, or a single entry without for_each.
func taskPerItem(t *engine.Task, host engine.Scope) (all rights.Tasks) {
	opaque := rights.Task{Module: t.Module.Spec().Name, Label: cmp.Or(t.Label, t.Name), Opaque: true}
	scopes := []engine.Scope{host}
	if t.Items != nil {
		items, unknown, problems := t.Items(host)
		if unknown != nil || problems.HasErrors() {
			return rights.Tasks{opaque}
		}
		scopes = lists.Map(items, func(item engine.Item) engine.Scope {
			return engine.Scope{Host: host.Host, Item: &item, Results: host.Results}
		})
	}
	for _, scope := range scopes {
		switch {
		case !conditionIsFalse(t, scope):
			all = append(all, withValues(opaque, t.Values(scope)))
		case conditionIsFalse(t, engine.Scope{Results: host.Results}): // off regardless of host and item
			named := withValues(opaque, t.Values(scope)).Values
			all = append(all, rights.Task{Module: opaque.Module, Label: opaque.Label, Values: named, Off: true})
		}
	}
	return all
}

// values implements engine.Task.Values: it returns the evaluated arguments, or an unknown value after an error.
func (a *arguments) values(s engine.Scope) cty.Value {
	v, _, problems := a.read(s)
	if problems.HasErrors() {
		return cty.DynamicVal
	}
	return v
}

// withValues returns t with the known parts of the evaluated arguments as strings, and the names of the unknown ones.
func withValues(t rights.Task, args cty.Value) rights.Task {
	args, _ = args.UnmarkDeep()
	if !args.IsKnown() {
		return t
	}
	t.Opaque, t.Values = false, map[string][]string{}
	for name, v := range args.AsValueMap() {
		if !v.IsWhollyKnown() {
			t.Unknown = append(t.Unknown, name)
		}
		if v.IsKnown() && !v.IsNull() {
			t.Values[name] = knownTexts(v)
			addBlockValues(t.Values, name, v)
		}
	}
	return t
}

// addBlockValues lists the arguments of repeated blocks under names such as "disk.device", and each block's own under "disk.0.device".
func addBlockValues(values map[string][]string, name string, blocks cty.Value) {
	if !blocks.CanIterateElements() {
		return
	}
	for i, block := range blocks.AsValueSlice() {
		if !block.IsKnown() || block.IsNull() || !block.Type().IsObjectType() {
			continue
		}
		for argument, v := range block.AsValueMap() {
			key := name + "." + argument
			values[key] = append(values[key], knownTexts(v)...)
			values[fmt.Sprintf("%s.%d.%s", name, i, argument)] = knownTexts(v)
		}
	}
}

func knownTexts(v cty.Value) (texts []string) {
	if !v.IsKnown() || v.IsNull() {
		return nil
	}
	if v.CanIterateElements() {
		return slices.Concat(lists.Map(v.AsValueSlice(), knownTexts)...)
	}
	if text, err := convert.Convert(v, cty.String); err == nil {
		return []string{text.AsString()}
	}
	return nil
}

// knownIDs simulates the result of each task at most once, when another task first refers to it.
type knownIDs struct {
	host      string                       // the host under whose name the results are stored
	unvisited map[string]*engine.Task      // by path
	results   map[string]engine.TaskResult // by the task's name
}

func newKnownIDs(tasks []*engine.Task, host string) knownIDs {
	k := knownIDs{host: host, unvisited: map[string]*engine.Task{}, results: map[string]engine.TaskResult{}}
	for _, t := range tasks {
		k.unvisited[t.Path] = t
	}
	return k
}

// resultsFor returns the results with which the arguments of t can be evaluated.
func (k knownIDs) resultsFor(t *engine.Task) map[string]engine.TaskResult {
	for _, path := range pathsOfTasksUsedBy(t) {
		if used := k.unvisited[path]; used != nil {
			delete(k.unvisited, path)
			k.simulateResult(used)
		}
	}
	return k.results
}

func pathsOfTasksUsedBy(t *engine.Task) []string {
	paths := []string{t.ItemsOf} // the task in `for_each = task.NAME.items`, or ""
	for _, ref := range resultsUsedByAnyItem(t) {
		paths = append(paths, ref.Path)
	}
	return paths
}

// simulateResult adds the result of t to k.results, unless t has no output `id`, or its for_each cannot be evaluated.
func (k knownIDs) simulateResult(t *engine.Task) {
	if !t.Module.Outputs().Type().HasAttribute("id") || t.Values == nil {
		return
	}
	scope := engine.Scope{Results: k.resultsFor(t)} // the id of t may itself come from an earlier task
	result := engine.HostResult{Status: event.Deferred, Forecast: true}
	if t.Items == nil {
		result.Outputs = cty.ObjectVal(outputsWithID(t, scope))
	} else {
		items, unknown, problems := t.Items(scope)
		if unknown != nil || problems.HasErrors() {
			return
		}
		result.Items, result.Outputs = simulateItemOutputs(t, scope, items)
	}
	hosts := map[string]engine.HostResult{k.host: result}
	k.results[t.Name] = engine.TaskResult{Status: event.Deferred, Forecast: true, Hosts: hosts}
}

// simulateItemOutputs returns the outputs of the for_each items, except those whose `when` is false. As in a run, the last
// item's outputs also serve as those of the whole task.
func simulateItemOutputs(t *engine.Task, scope engine.Scope, items []engine.Item) (ofEachItem, ofLastItem cty.Value) {
	byKey := map[string]cty.Value{}
	for _, item := range items {
		scope.Item = &item
		if conditionIsFalse(t, scope) {
			continue
		}
		outputs := outputsWithID(t, scope)
		ofLastItem = cty.ObjectVal(outputs)
		outputs["changed"] = cty.UnknownVal(cty.Bool)
		byKey[item.Key] = cty.ObjectVal(outputs)
	}
	return cty.ObjectVal(byKey), ofLastItem
}

// outputsWithID returns a task's outputs with `id` predicted and all others unknown.
func outputsWithID(t *engine.Task, scope engine.Scope) map[string]cty.Value {
	types, outputs := t.Module.Outputs().Type().AttributeTypes(), map[string]cty.Value{}
	for name := range types {
		outputs[name] = cty.DynamicVal
	}
	args, _ := t.Values(scope).UnmarkDeep()
	if !args.IsKnown() || !args.Type().HasAttribute("id") {
		return outputs
	}
	id := args.GetAttr("id")
	if id.IsNull() {
		id = cty.StringVal(cmp.Or(t.Label, t.Name))
	}
	if typed, err := convert.Convert(id, types["id"]); err == nil {
		outputs["id"] = typed
	}
	return outputs
}

func (s taskSearch) findInScript(script *Script) (all rights.Tasks) {
	if isCompiled := script.Code != nil; !isCompiled {
		return s.opaqueTasks(s.modules)
	}
	for _, use := range script.Code.Uses() {
		if use.Name == "task" {
			all = append(all, s.findInTaskCall(script, use)...)
		}
	}
	return all
}

// findInTaskCall returns the tasks that one call of task(NAME, FIELDS) may run.
func (s taskSearch) findInTaskCall(script *Script, call lua.Use) rights.Tasks {
	var args [2]lua.Value // An argument is nil if it is missing or computed.
	copy(args[:], call.Args)
	name, isLiteralName := args[0].(string)
	fields, isLiteralTable := args[1].(map[string]lua.Value)
	_, hasOwnHosts := fields["hosts"]
	usesHostsOfScript := isLiteralTable && !hasOwnHosts
	switch {
	case usesHostsOfScript && len(s.matchingHosts(script.Hosts)) == 0: // It runs on none of the searched hosts.
		return nil
	case !isLiteralName:
		return s.opaqueTasks(s.modules)
	case slices.Contains(s.modules, name):
		return rights.Tasks{withFields(rights.Task{Module: name, Opaque: !isLiteralTable}, fields)}
	default: // The name may be that of a runbook.
		return s.findInCalledRunbook(name)
	}
}

// withFields returns t with the arguments from a Lua table. A nil value is one that the script computes.
func withFields(t rights.Task, fields map[string]lua.Value) rights.Task {
	t.Values = map[string][]string{}
	for name, field := range fields {
		values, isList := field.([]lua.Value)
		if !isList {
			values = []lua.Value{field}
		}
		for _, v := range values {
			if v == nil {
				t.Unknown = append(t.Unknown, name)
			} else {
				t.Values[name] = append(t.Values[name], fmt.Sprint(v))
			}
			block, _ := v.(map[string]lua.Value)
			for argument, value := range block { // as in addBlockValues
				key := name + "." + argument
				t.Values[key] = append(t.Values[key], fmt.Sprint(value))
			}
		}
	}
	return t
}

package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/calls"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/zclconf/go-cty/cty"
)

// A Lua script's call of task("file", …) becomes steps for the engine. A script chooses its hosts while it runs, so the loader
// cannot check its tasks: the site's gates are added here, and so is the warning about a node of another cluster.
//
// A replay.Call is the call's entry in the log from which a resume replays the script. It must be told when a change begins, and
// when the call fails.

var _ scripts.Hands = (*scriptRun)(nil)

// Task performs what a script calls task("module", {…}).
func (s *scriptRun) Task(ctx context.Context, name string, args map[string]lua.Value) (map[string]lua.Value, error) {
	name, known, books := s.resolveCall(s.current, name)
	m, ok := known.Get(name)
	if replay.CallOf(ctx).IsProbe() && (!ok || m.Spec().Purpose != module.State) {
		return nil, errNoState
	}
	if !ok {
		if slices.Contains(books, name) {
			return s.runbook(ctx, name, args)
		}
		return nil, fmt.Errorf("argument 1 (module): %q is not a module.%s See `pxrun modules`", name, diag.DidYouMean(name, append(books, known.Names()...)))
	}
	t := &engine.Task{Module: m}
	args, err := s.common(t, args)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if text := calls.DescribeRemoved(name, args, calls.KeysOf(m.Args().Type().AttributeTypes())); text != "" {
		return nil, errors.New(text)
	}
	value, err := scripts.Arguments(args, m.Args().Type())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	decoded, err := runbooks.Given{Module: m, Site: s.doc.Site, Cluster: s.book.Cluster, Dir: s.folder(), Value: value}.Decode()
	if wrong := s.doc.Libraries.Bind(s.libraryOf(s.current), m.Args(), decoded); len(wrong) > 0 {
		return nil, fmt.Errorf("%s: %s", name, wrong[0].Detail)
	}
	s.doc.BindScript(decoded, s.file(), s.libraryOf(s.current))
	s.reads.Arguments(decoded)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, inLua(err))
	}
	if call := replay.CallOf(ctx); call.IsProbe() || (s.dryRun && call != nil && !call.IsRecorded()) {
		call.SetSourceDigest(s.identities.Of(decoded, t.Sensitive))
	}
	t.Args = constant(decoded)
	result, err := s.do(ctx, t)
	return resultOf(result, m.Spec().Scope == module.PerCluster), err
}

// constant is an expression with the same value in every scope.
func constant[T any](value T) func(engine.Scope) (T, *engine.Unknown, diag.List) {
	return func(engine.Scope) (T, *engine.Unknown, diag.List) { return value, nil, nil }
}

// file is the path of the running script. The prompt has no file.
func (s *scriptRun) file() string {
	if s.current.Code == nil {
		return ""
	}
	return s.current.Code.Name
}

// folder is where the relative paths of a script begin.
func (s *scriptRun) folder() string { return filepath.Dir(s.file()) }

// inLua writes what an error says of HCL's punctuation in that of Lua.
func inLua(err error) error {
	return errors.New(strings.NewReplacer("in brackets: [ … ]", "as a list: { … }").Replace(err.Error()))
}

// common takes the arguments that every task can have, unless the module has one of the same name.
func (s *scriptRun) common(t *engine.Task, args map[string]lua.Value) (rest map[string]lua.Value, err error) {
	rest = map[string]lua.Value{}
	for _, name := range slices.Sorted(maps.Keys(args)) {
		v := args[name]
		if _, own := t.Module.Args().Field(name); own {
			rest[name] = v
			continue
		}
		ok := true
		switch name {
		case "hosts":
			var hosts []string
			if hosts, err = s.hostsOf(v); err != nil {
				return nil, fmt.Errorf("hosts: %w", err)
			}
			t.Hosts = constant(hosts)
		case "sensitive":
			t.Sensitive, ok = v.(bool)
		case "timeout":
			t.Timeout, ok = durationOf(v)
		default:
			rest[name] = v
		}
		if !ok {
			return nil, fmt.Errorf("%s: it must be %s", name, map[string]string{"sensitive": "true or false", "timeout": `a duration such as "90s" or a number of seconds`}[name])
		}
	}
	if t.Hosts != nil {
		return rest, nil
	}
	hosts := s.current.Hosts
	if hosts == nil && s.book.Cluster == nil {
		return nil, errors.New("hosts: required, because the site has no cluster. Specify the hosts that the task runs on")
	} else if hosts == nil {
		hosts = s.book.Cluster.Nodes
	}
	t.Hosts = constant(hosts)
	return rest, nil
}

func durationOf(v lua.Value) (time.Duration, bool) {
	if seconds, ok := v.(float64); ok {
		return time.Duration(seconds * float64(time.Second)), seconds > 0 && seconds < 1e8
	}
	text, _ := v.(string)
	d, err := input.Duration(text)
	return d, err == nil && d > 0
}

// hostsOf are the hosts that a script names: hosts, names, clusters, groups and patterns, one or a list.
func (s *scriptRun) hostsOf(v lua.Value) ([]string, error) {
	switch v := v.(type) {
	case string:
		return SelectHosts(s.doc.Site, []string{v})
	case map[string]lua.Value:
		if len(v) == 0 {
			return nil, nil
		}
	case []lua.Value:
		var all inventory.Selection
		for _, item := range v {
			if pattern, ok := item.(string); ok {
				if err := all.Add(s.doc.Site, pattern); err != nil {
					return nil, Invalid("%w", err)
				}
				continue
			}
			hosts, err := s.hostsOf(item)
			if err != nil {
				return nil, err
			}
			all.Include(hosts...)
		}
		return all.Hosts(), nil
	}
	if host, ok := lua.HostOf(v); ok {
		return []string{host.Name()}, nil
	}
	return nil, errors.New("it must be a list of hosts or their names")
}

// resultOf is a task's result for the script. Outputs stand beside it where there is one host, or one for all.
func resultOf(r engine.TaskResult, whole bool) map[string]lua.Value {
	results := map[string]lua.Value{}
	all := map[string]lua.Value{}
	for host, one := range r.Hosts {
		outputs := scripts.Values(one.Outputs)
		if whole || len(r.Hosts) == 1 {
			maps.Copy(all, outputs)
		}
		outputs["changed"] = one.Changed
		results[host] = outputs
	}
	all["changed"], all["results"] = r.Changed, results
	return all
}

// Run runs a command that may change a host.
func (s *scriptRun) Run(ctx context.Context, host string, c lua.Command) (lua.Output, error) {
	var out lua.Output
	err := s.act(ctx, host, scripts.NewCommand(c, &out), cty.EmptyObjectVal)
	if s.previews && c.KnownChange == "" {
		s.updateNotes(func(n *scriptNotes) { n.skipped = fmt.Sprintf("%q on %s", scripts.OneLine(c), host) })
	}
	if c.Check && out.Exit != 0 {
		return out, nil // the task has failed; host:run raises the error in the same words as in any other script
	}
	return out, err
}

// Write replaces a file, by the module that does.
func (s *scriptRun) Write(ctx context.Context, host string, f lua.File) error {
	m, _ := s.c.Modules.Get("file")
	content := cty.StringVal(f.Content.Reveal())
	if f.Content.Sensitive() {
		content = content.Mark(secret.Mark)
	}
	args := map[string]cty.Value{"path": cty.StringVal(f.Path), "content": content}
	if f.Mode != 0 {
		args["mode"] = cty.StringVal(fmt.Sprintf("%04o", f.Mode))
	}
	return s.act(ctx, host, m, cty.ObjectVal(args))
}

func (s *scriptRun) act(ctx context.Context, host string, m module.Module, v cty.Value) error {
	args, err := runbooks.Given{Module: m, Site: s.doc.Site, Value: v}.Decode()
	if err != nil {
		return err
	}
	_, err = s.do(ctx, &engine.Task{
		Module: m, Hosts: constant([]string{host}),
		Args: constant(args),
	})
	return err
}

// Perform performs a task of a module without arguments on one host.
func (s *scriptRun) Perform(ctx context.Context, host, name string, m module.Module) (bool, error) {
	t := &engine.Task{
		Path: s.path(ctx, name), Module: m,
		Hosts: constant([]string{host}),
		Args:  func(engine.Scope) (any, *engine.Unknown, diag.List) { return m.NewArgs(), nil, nil },
	}
	result, err := s.runSteps(ctx, t.Path, []engine.Step{t})
	return result.Changed, err
}

// Previews is true in the preview of a script. At the prompt, each line starts from the real state.
func (s *scriptRun) Previews() bool { return s.previews && s.current.Code != nil }

// do has the engine perform a task.
func (s *scriptRun) do(ctx context.Context, t *engine.Task) (engine.TaskResult, error) {
	t.Path = s.path(ctx, t.Module.Spec().Name)
	if err := s.addSafeguards(t); err != nil {
		return engine.TaskResult{}, err
	}
	return s.runSteps(ctx, t.Path, []engine.Step{t})
}

// path names a task in a way that is the same when the run is resumed: by its step, its module, and a number if there are several.
func (s *scriptRun) path(ctx context.Context, name string) string {
	return s.countTask(s.addStem(ctx, name))
}

// runbookPath is path for an HCL runbook. A built-in runbook is planned again as a whole, so its path need not be recorded.
func (s *scriptRun) runbookPath(ctx context.Context, name string, book *engine.Runbook) string {
	stem, call := s.addStem(ctx, name), replay.CallOf(ctx)
	isOfUser := func(t *engine.Task) bool { return t.Procedure == "" && !t.Aside }
	if call == nil || !slices.ContainsFunc(book.Tasks(), isOfUser) {
		return s.countTask(stem)
	}
	return call.ChooseRunbookPath(func() string { return s.countTask(stem) })
}

// addStem returns a task's path without its number, and adds it to the call's record.
func (s *scriptRun) addStem(ctx context.Context, name string) string {
	path := s.book.Name + "/" + s.prefix
	if step := lua.StepOf(ctx); step != "" {
		path += step + "/"
	}
	replay.CallOf(ctx).AddTask(path + name)
	return path + name
}

// countTask gives the next task with a path its number.
func (s *scriptPass) countTask(stem string) (path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.names[stem]++
	if s.names[stem] == 1 {
		return stem
	}
	path = fmt.Sprintf("%s-%d", stem, s.names[stem])
	s.stems[path] = stem
	return path
}

// stemOf is a path without the number that the method path has given it.
func (s *scriptPass) stemOf(path string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.stems[path], path)
}

// targetsHost reports whether the runbook lists a host. Without a list, all hosts count except nodes of other
// clusters.
func (s *scriptRun) targetsHost(host string) bool {
	if s.current.Hosts != nil {
		return slices.Contains(s.current.Hosts, host)
	}
	return s.otherClusterOf(host) == ""
}

// otherClusterOf is the cluster of a host, unless that is the run's or the run has none.
func (s *session) otherClusterOf(host string) string {
	h, _ := s.doc.Site.Host(host)
	if s.book.Cluster == nil || h.Cluster == s.book.Cluster.Name {
		return ""
	}
	return h.Cluster
}

// addSafeguards gives a script's task the safeguards that the same task would have in HCL.
func (s *scriptRun) addSafeguards(t *engine.Task) error {
	cluster := cmp.Or(s.book.Cluster, &inventory.Cluster{}).Name // Gates also apply in a script without a cluster.
	if problems := s.doc.Guard(t, cluster); problems.HasErrors() {
		return detailsOf(problems)
	}
	hosts, _, _ := t.Hosts(engine.Scope{}) // a script gives them as values
	for _, host := range hosts {
		if other := s.otherClusterOf(host); other != "" && !s.dryRun {
			text := fmt.Sprintf("the script uses this node of the cluster %q, but the run is for the cluster %q", other, s.book.Cluster.Name)
			s.warnOncePerHost(host, text)
		}
	}
	return nil
}

// warnOncePerHost emits a warning, unless the host has had one in this pass.
func (s *scriptRun) warnOncePerHost(host, text string) {
	var warned bool
	s.updateNotes(func(n *scriptNotes) {
		warned = slices.Contains(n.warnedHosts, host)
		n.warnedHosts = lists.AppendNew(n.warnedHosts, host)
	})
	if !warned {
		_ = s.bus.Emit(context.Background(), "", host, event.Warning{Text: text})
	}
}

// runSteps executes the steps of one call. path names the call in the report.
func (s *scriptRun) runSteps(ctx context.Context, path string, steps []engine.Step) (engine.TaskResult, error) {
	if s.dryRun {
		return s.dryRunSteps(ctx, steps)
	}
	call := replay.CallOf(ctx)
	tasks := (&engine.Runbook{Steps: steps}).Tasks()
	if wholly, err := s.postponeCall(call, tasks); wholly || err != nil {
		return engine.TaskResult{}, err
	}
	s.noteCall(ctx, call, lists.Map(tasks, func(t *engine.Task) string { return t.Path })...)

	approved := false
	beforeChanges := func(ctx context.Context, p *engine.Plan) error {
		if err := s.approveChanges(ctx, p, call); err != nil {
			return err
		}
		approved = true
		if s.approvedPlan == nil || s.approvedPlan.incomplete {
			s.reportApproval(p)
		}
		return call.BeginChange(ctx, runsCommands(p.Tasks))
	}
	result, err := s.series.Do(ctx, steps, beforeChanges)
	if s.previews && result.Changed {
		// A preview does not call beforeChanges, so mark the change here. That cannot fail, since no journal is written.
		const isCommand = false
		_ = call.BeginChange(ctx, isCommand)
	}
	if err != nil {
		call.Fail()
		if started := approved && result.Status != ""; !started {
			s.noteUnstartedTask(path, err)
		}
	}
	if result.Changed {
		s.changed.Add(1)
	}
	return result, err
}

// noteUnstartedTask keeps the error of a task that failed before it started. Otherwise the user might never see the error:
// the report has no result for the task, and the script may catch the error.
func (s *scriptRun) noteUnstartedTask(path string, err error) {
	if s.previews || errors.Is(err, engine.ErrInterrupted) {
		return
	}
	s.updateNotes(func(n *scriptNotes) {
		n.unstarted = append(n.unstarted, unstartedTask{strings.TrimPrefix(path, s.book.Name+"/"), err})
	})
}

// noteCall remembers, in a preview, which call has created the tasks with these paths.
func (s *scriptRun) noteCall(ctx context.Context, call *replay.Call, paths ...string) {
	if call == nil || !s.previews {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, path := range paths {
		s.calls[path] = plannedCall{call.Digest, preview.CertaintyOf(ctx)}
	}
}

// plannedCall describes the call that has created a task in a preview.
type plannedCall struct {
	digest            string // of the call's arguments
	preview.Certainty        // whether the run is sure to make the same call
}

// runsCommands reports whether a task has a bare command. A resume cannot see on the host whether such a change was made.
func runsCommands(tasks []engine.TaskPlan) bool {
	isCommand := func(c module.Change) bool { return c.Impact.Opaque }
	return slices.ContainsFunc(tasks, func(t engine.TaskPlan) bool {
		return slices.ContainsFunc(t.Hosts, func(h engine.HostPlan) bool { return slices.ContainsFunc(h.Changes, isCommand) })
	})
}

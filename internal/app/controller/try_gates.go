package controller

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/luafile"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/zclconf/go-cty/cty"
)

// A gate is a safety check that must pass before a run continues. Users can try their own gates and hooks without a
// run, to find a broken one before an upgrade depends on it. The engine does the trying. A Lua runbook has no list of
// tasks, so this file finds its gates through the calls task(NAME, ARGUMENTS) in the script's text:
//
//   - If NAME is a module that the site's gate blocks guard, such as a drain, these blocks are tried (gatedCalls).
//   - If NAME is a runbook, that runbook is tried in turn (tryCalledRunbooks).
//   - A call that cannot be understood without running the script is reported as skipped.
//
// The engine runs gates only as part of a runbook. For a single gate, TryGate therefore uses the runbook that declares it, or
// generates one with a single task.

// TryGates tries the site's gates and hooks in a runbook, and in the runbooks that its script calls. It changes
// nothing. The results are not redacted.
func (c *Controller) TryGates(ctx context.Context, r Request) ([]tryout.Result, error) {
	return c.tryRunbook(ctx, r, func(tryout.Subject) bool { return true }, nil)
}

// tryRunbook tries the gates and hooks that wanted selects. callers are the Lua runbooks that have led here; they are not
// entered again.
func (c *Controller) tryRunbook(
	ctx context.Context, r Request, wanted func(tryout.Subject) bool, callers []string,
) (_ []tryout.Result, err error) {
	s, err := c.prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	defer func() { err = closeSession(s, err) }()
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	bus := event.NewBus(event.BusConfig{Now: c.Now, Redact: c.Secrets.Redact})
	s.startEngine(engine.Config{Command: "plan", Dial: s.net.Dial}, bus, NewInterrupts())
	book := *s.book
	if s.script != nil {
		book.Steps = s.gatedCalls()
	}
	results, problems := s.engine.TryGates(ctx, &book, isOwnTask, wanted)
	if problems.HasErrors() {
		return nil, problems
	}
	if s.script != nil {
		results = append(results, s.tryCalledRunbooks(ctx, wanted, append(slices.Clip(callers), book.Name))...)
	}
	return results, context.Cause(ctx)
}

// isOwnTask reports whether the user has written the task.
func isOwnTask(t *engine.Task) bool { return !runbooks.IsBuiltInFile(t.Range.Filename) }

// gatedCalls returns a stand-in task for the script's first call of a guarded module, so that the engine finds the site's
// gate blocks on it. Document.Guard attaches them to task.Gates.
func (s *session) gatedCalls() []engine.Step {
	if s.book.Cluster == nil {
		return nil
	}
	for _, call := range s.taskCalls() {
		m, ok := s.doc.Modules.Get(calledName(call))
		if !ok {
			continue
		}
		task := &engine.Task{Path: s.book.Name + "/" + m.Spec().Name, Name: m.Spec().Name, Module: m}
		if problems := s.doc.Guard(task, s.book.Cluster.Name); !problems.HasErrors() && len(task.Gates) > 0 {
			return []engine.Step{task}
		}
	}
	return nil
}

// tryCalledRunbooks tries the runbooks that the script calls. It uses the script's text, because a preview would reach
// only the calls that have work to do today.
func (s *session) tryCalledRunbooks(ctx context.Context, wanted func(tryout.Subject) bool, callers []string) (results []tryout.Result) {
	for _, call := range s.taskCalls() {
		name, modules, books := s.resolveCall(s.script, calledName(call))
		isRunbook := slices.Contains(books, name)
		_, isModule := modules.Get(name)
		switch {
		case name == "":
			results = append(results, skippedTryout(call.At.String(), "the name of this task is not known until the script runs"))
		case name == "gate" || name == "lua": // the check itself is in the arguments
			results = append(results, skippedTryout(call.At.String(), "the arguments of this "+name+" task are not known until the script runs"))
		case isRunbook && !isModule && !slices.Contains(callers, name):
			found, err := s.c.tryRunbook(ctx, s.requestOfCall(name, call), wanted, callers)
			if err != nil {
				reason := "the runbook cannot be loaded with the arguments that are written in the script: " + err.Error()
				results = append(results, skippedTryout(name, reason))
			}
			results = append(results, found...)
		}
	}
	return results
}

func skippedTryout(path, reason string) tryout.Result {
	return tryout.Result{Subject: tryout.Subject{Path: path}, Answer: tryout.Answer{Outcome: tryout.Skipped, Reading: reason}}
}

// GateRequest names one gate and one host.
type GateRequest struct {
	// Gate is the name of a gate of the site, a Lua file, or pxrun:NAME.
	Gate, Host string
	// Args are NAME=VALUE. They go to the script, or, for a gate inside a runbook, to that runbook.
	Args []string
	// HTTP allows a script file to send HTTP requests.
	HTTP bool
}

// TryGate runs one gate once on one host. There are several results if the gate has for_each. They are not redacted.
func (c *Controller) TryGate(ctx context.Context, r Request, g GateRequest) ([]tryout.Result, error) {
	r.SecretsOf = NoRunbooks()
	doc, err := c.loadWithoutWarnings(ctx, r, WithoutSecrets)
	if err != nil {
		return nil, err
	}
	host, ok := doc.Site.Host(g.Host)
	if !ok {
		names := lists.Map(doc.Site.Hosts, func(h inventory.Host) string { return h.Name })
		return nil, Invalid("the site has no host %q.%s", g.Host, diag.DidYouMean(g.Host, names))
	}
	r.Limit, r.Cluster = []string{host.Name}, host.Cluster
	wanted := func(tryout.Subject) bool { return true }
	if luafile.Is(g.Gate) || strings.HasPrefix(g.Gate, schema.BuiltIn) {
		if src, err := os.ReadFile(g.Gate); err == nil { // the load reports a file that cannot be read
			if _, problems := lua.New(nil).Compile(g.Gate, src); problems.HasErrors() {
				return nil, c.showProblems(problems)
			}
		}
		r, err = r.withScriptGate(g, host)
	} else {
		r, wanted, err = r.withSiteGate(g, host, SiteGates(doc))
	}
	if err != nil {
		return nil, err
	}
	results, err := c.tryRunbook(ctx, r, wanted, nil)
	if err == nil && len(results) == 0 {
		return nil, Invalid("the gate %q does not apply to %s", g.Gate, host.Name)
	}
	return results, err
}

// withSiteGate returns the request for a runbook that has the named gate, and a function that selects the gate there.
func (r Request) withSiteGate(g GateRequest, host inventory.Host, all []SiteGate) (Request, func(tryout.Subject) bool, error) {
	found := lists.Filter(all, func(s SiteGate) bool { return s.FullName() == g.Gate })
	if len(found) == 0 {
		found = lists.Filter(all, func(s SiteGate) bool { return s.Name == g.Gate })
	}
	fullNames := lists.AppendNew([]string(nil), lists.Map(found, SiteGate.FullName)...)
	switch {
	case len(found) == 0:
		names := lists.Map(all, func(s SiteGate) string { return s.Name })
		return r, nil, Invalid("the site has no gate %q.%s\nTo run a script, specify its .lua file or pxrun:NAME. To list the names, run: pxrun lua list",
			g.Gate, diag.DidYouMean(g.Gate, names))
	case len(fullNames) > 1:
		return r, nil, Invalid("several runbooks have a gate %q. Use one of these names: %s", g.Gate, strings.Join(fullNames, ", "))
	case g.HTTP:
		return r, nil, Invalid("--http applies only to script files. If the gate is declared in the site, set the gate's \"http\" argument")
	}
	wanted := func(s tryout.Subject) bool {
		return slices.ContainsFunc(found, func(gate SiteGate) bool { return gate.matches(s) })
	}
	r.Runbook = found[0].Runbook
	if insideRunbook := r.Runbook != ""; insideRunbook {
		r.Arguments = g.Args
		return r, wanted, nil
	}
	switch {
	case len(g.Args) > 0:
		return r, nil, Invalid("the arguments of gate %q are set in the site. To use other arguments, specify the gate's script file", g.Gate)
	case host.Cluster == "":
		return r, nil, Invalid("the gate %q applies only to cluster nodes, and %s is not a cluster node", g.Gate, host.Name)
	}
	// A top-level gate block guards every drain, so a drain task is generated. Only its gates run; nothing is drained.
	r, err := r.withTask(host, hclwrite.NewBlock("task", []string{"drain", "gates"}))
	return r, wanted, err
}

// withScriptGate returns the request for a runbook with one gate task.
func (r Request) withScriptGate(g GateRequest, host inventory.Host) (Request, error) {
	args := map[string]cty.Value{}
	for _, word := range g.Args {
		name, value, ok := strings.Cut(word, "=")
		if !ok || name == "" {
			return r, Invalid("--arg: expected NAME=VALUE")
		}
		args[name] = cty.StringVal(value)
	}
	task := hclwrite.NewBlock("task", []string{"gate", "script"})
	task.Body().SetAttributeValue("script", cty.StringVal(g.Gate))
	task.Body().SetAttributeValue("args", cty.ObjectVal(args))
	task.Body().SetAttributeValue("http", cty.BoolVal(g.HTTP))
	return r.withTask(host, task)
}

// withTask adds a runbook with one task to the site. Its file exists only in memory, so that the task is checked and
// built like one that the site declares.
func (r Request) withTask(host inventory.Host, task *hclwrite.Block) (Request, error) {
	const name, fileName = "pxrun_gate", "(command line)"
	path, err := filepath.Abs(fileName)
	if err != nil {
		return r, err
	}
	file := hclwrite.NewEmptyFile()
	body := file.Body().AppendNewBlock("runbook", []string{name}).Body()
	if host.Cluster != "" {
		body.SetAttributeRaw("cluster", hclwrite.TokensForIdentifier("cluster."+host.Cluster))
	}
	body.SetAttributeValue("hosts", cty.TupleVal([]cty.Value{cty.StringVal(host.Name)}))
	body.AppendBlock(task)
	r.Runbook, r.Files, r.Unsaved = name, append(r.Paths(), fileName), map[string][]byte{path: file.Bytes()}
	return r, nil
}

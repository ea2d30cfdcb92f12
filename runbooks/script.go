package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/calls"
	"github.com/pxrun/pxrun/lua"
	"github.com/zclconf/go-cty/cty"
)

// A runbook can have `script = "FILE.lua"` instead of steps. This file compiles and checks that script while the site
// is loaded. The controller runs it later.
//
// Package calls does the checks, also for the script of a single task. Its Place lists what a script may name. A nil
// calls.Names accepts any name, and an empty one accepts none. Inside the library "ops", a script calls the module "ops.backup"
// just "backup".

// Script is the body of a runbook that is written in Lua. Such a runbook has no steps.
type Script struct {
	// Code is nil without Options.Compile.
	Code *lua.Script
	// HTTP allows the script to send HTTP requests.
	HTTP bool
	// Timeout is 0 if the runbook sets none.
	Timeout time.Duration
	// Args is an object with the values of the arguments.
	Args cty.Value
	// Hosts are those that the runbook names; nil if it has no such attribute.
	Hosts []string
	// Limit is Hosts as a limit for built-in runbooks. It is also set while Hosts is unknown.
	Limit []string
	// Installs means that the script names a module or a runbook that installs updates.
	Installs bool

	tasks []string // the modules and runbooks that it names
}

// scriptFile is a compiled script with the external names that it uses. All builds of a runbook share it.
type scriptFile struct {
	code *lua.Script
	uses []lua.Use
}

// cachedScriptFile reads the script of a runbook once. It is zero if there is none, or something is wrong with it.
func (l *loader) cachedScriptFile(runbook *hcl.Block) scriptFile {
	file, known := l.scripts[runbook]
	if !known {
		if file.code = l.compileScript(runbook); file.code != nil {
			file.uses = file.code.Uses()
		}
		l.scripts[runbook] = file
	}
	return file
}

func (l *loader) compileScript(runbook *hcl.Block) *lua.Script {
	content := runbookContent(runbook)
	attr := content.Attributes["script"]
	if attr == nil {
		return nil
	}
	var name string
	if _, ok := l.attributes(content, scope{}).text("script", &name); !ok {
		l.report(diag.Error("Invalid script", "script must be the path of a Lua file.", attr.Range))
		return nil
	}
	files := l.readerFor(runbook.DefRange.Filename)
	text, err := files.read(name, input.Foreign) // this decoder normalizes line ends, and allows invalid UTF-8
	if err != nil {
		l.report(diag.Error("Unreadable script", fmt.Sprintf("The script cannot be read: %v.", err), attr.Expr.Range()))
		return nil
	}
	if l.opts.Compile == nil {
		return nil
	}
	path := files.locate(name)
	addToDigest := l.around.seen.add // called for each file that the script requires
	code, problems := l.optionsFor(path).Compile(module.Script{Path: path, Text: Normalize([]byte(text)), Uses: addToDigest})
	l.report(problems)
	return code
}

// buildScript builds the body of a runbook that has the attribute script. For any other it returns nil.
func (bu *builder) buildScript(runbook *hcl.Block) *Script {
	l := bu.l
	l.report(bu.rejectMixedBody())
	if bu.content.Attributes["script"] == nil {
		return nil
	}
	file := l.cachedScriptFile(runbook)
	args := bu.env.base.Variables["arg"].AsValueMap()
	for name, v := range args {
		args[name] = secret.Spread(v) // the elements of a secret list or map stay secret when Lua takes it apart
	}
	s := &Script{Code: file.code, Args: cty.ObjectVal(args), Installs: l.installsUpdates(bu.name), tasks: l.calledTasks(file)}
	a := bu.attributes(bu.content)
	a.flag("http", &s.HTTP)
	a.duration("timeout", &s.Timeout)
	if bu.hosts != nil {
		s.Hosts = hostsBeforeRun(bu.hostsFunc(bu.hosts, position{}, ""))
		s.Limit = bu.certainHosts()
	} else if bu.cluster == nil && len(l.skeleton.clusters) > 1 && !bu.clusterIsWrong() { // an unknown cluster is already reported
		l.report(diag.Error("Which cluster?",
			`The site has several clusters. Add cluster = cluster.<name>, clusters = ["*"] or hosts = … to the runbook.`, runbook.DefRange))
	}
	// Build the gates and discard them. That reads their scripts, which must be recorded as inputs of the runbook's plans.
	const noTaskPath = ""
	bu.gateTasks(noTaskPath, bu.cluster)
	l.report(calls.Check(file.uses, bu.namesForRunbook(s)))
	return s
}

// rejectMixedBody refuses steps beside a script, and the attributes of a script beside steps.
func (bu *builder) rejectMixedBody() (wrong diag.List) {
	attributes := bu.content.Attributes
	if attributes["script"] == nil {
		for _, name := range []string{"http", "timeout"} {
			if attr := attributes[name]; attr != nil {
				detail := fmt.Sprintf("%s applies only to a runbook with a script. Add the \"script\" argument, or move the attribute into a task.", name)
				wrong = append(wrong, diag.Error("No script", detail, attr.NameRange)...)
			}
		}
		return wrong
	}
	if drift := bu.info.Drift; drift != nil && *drift {
		wrong = diag.Error("Drift check not supported for scripts", scriptHasNoState, attributes["drift"].Range)
	}
	if step, ok := lists.Find(bu.content.Blocks, isStep); ok {
		const detail = "A runbook can have a script or steps, but not both. Use task(…) in the script to run a task or another runbook."
		wrong = append(wrong, diag.Error("Runbook with both steps and a script", detail, step.DefRange)...)
	}
	return wrong
}

const scriptHasNoState = "A script declares no state, so pxrun cannot check it for drift. Use pxrun plan to see the script's changes."

func hasScript(runbook *hcl.Block) bool { return runbookContent(runbook).Attributes["script"] != nil }

// ScriptOf is the body of a runbook that is written in Lua; nil for any other.
func (d *Document) ScriptOf(runbook string) *Script { return d.infoOf(runbook).script }

// namesInSite returns the variables and hosts that every Lua script of the runbook can use.
func (bu *builder) namesInSite() calls.Place {
	return calls.Place{NoCluster: bu.cluster == nil, Variables: calls.KeysOf(bu.l.variableBy), Hosts: bu.env.hostNames.hosts}
}

// namesForRunbook returns the Place of a script runbook. Its task() can call any module, and the runbooks of the site, of the
// libraries, and of pxrun itself (stockNames).
func (bu *builder) namesForRunbook(s *Script) calls.Place {
	l := bu.l
	place := bu.namesInSite()
	place.Kind = calls.Runbook
	place.HTTP = s.HTTP
	place.Secrets = calls.KeysOf(l.secretBy)
	place.Arguments = append(calls.Names{}, bu.args...) // never nil
	place.Tasks = slices.Concat(l.tasks.Names(), l.decls.runbooks.order, l.libraries.runbooks, stockNames())
	place.ArgumentsOf = l.argumentsInLua
	return l.restrictToLibrary(place, s)
}

// argumentsInLua returns the argument names that Lua's task() accepts for a module or a runbook.
func (l *loader) argumentsInLua(task string) calls.Names {
	names := calls.Names{}
	if m, ok := l.tasks.Get(task); ok {
		for _, f := range m.Args().Fields() {
			names = append(names, f.Name)
		}
		return append(names, "hosts", "timeout", "sensitive")
	}
	if runbook, ok := l.callable(task); ok {
		for _, b := range runbookContent(runbook).Blocks.OfType("argument") {
			names = append(names, b.Labels[0])
		}
	}
	return names
}

// callChecker is implemented by the arguments of modules that run a script.
type callChecker interface{ CheckCalls(calls.Place) diag.List }

// checkCalls reports the invalid calls in the script of a task, a hook or a gate.
func (bu *builder) checkCalls(a *arguments, s engine.Scope) diag.List {
	if _, scripted := a.module.NewArgs().(callChecker); !scripted {
		return nil
	}
	v, _, _ := a.read(s) // the arguments as an HCL value; a.known decodes the known ones into the module's struct
	if v, _ = v.UnmarkDeep(); !v.IsKnown() || !v.Type().IsObjectType() {
		return nil
	}
	place := bu.namesInSite()
	place.NoCluster = len(bu.l.skeleton.clusters) == 0 // a runbook without a cluster may inherit one from its caller
	place.Secrets = keysIn(v.AsValueMap()["secrets"])
	return a.known(s).(callChecker).CheckCalls(place)
}

// keysIn returns the keys of a map whose values may be unknown. It returns nil if the keys are unknown too.
func keysIn(v cty.Value) calls.Names {
	switch {
	case v == cty.NilVal || v.IsNull():
		return calls.Names{}
	case v.IsKnown() && (v.Type().IsMapType() || v.Type().IsObjectType()):
		return calls.KeysOf(v.AsValueMap())
	}
	return nil
}

// calledTasks returns the qualified names of the modules and runbooks that a script calls.
func (l *loader) calledTasks(script scriptFile) []string {
	if script.code == nil {
		return nil
	}
	lib := l.libraries.all.Holding(script.code.Name) // nil for a script of the site, whose names Qualify leaves unchanged
	return valuesOf(calls.Tasks(script.uses), lib.Qualify)
}

// restrictToLibrary adjusts the names against which a script is validated: a library's script cannot use the site's
// secrets, variables, modules or runbooks.
func (l *loader) restrictToLibrary(place calls.Place, s *Script) calls.Place {
	if s.Code == nil {
		return place
	}
	if lib := l.libraries.all.Holding(s.Code.Name); lib != nil {
		place.Secrets, place.Variables = calls.Names{}, calls.Names{}
		place.Tasks = slices.Concat(l.opts.Modules.Names(), slices.Sorted(maps.Keys(lib.Tasks)), stockNames())
		place.ArgumentsOf = func(task string) calls.Names { return l.argumentsInLua(lib.Qualify(task)) }
	}
	return place
}

package scripts

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/calls"
	"github.com/pxrun/pxrun/lua"
)

// CompileRunbook compiles the script of a runbook, with what it can require as that is now. It is the value for
// runbooks.Options.Compile.
func CompileRunbook(file module.Script) (*lua.Script, diag.List) { return ofSite.Runbook(file) }

// Runbook implements library.Compiler.
func (o origin) Runbook(file module.Script) (*lua.Script, diag.List) {
	libraries := readLibraries(o.folderOf(schema.Path(file.Path)), file.Uses)
	script, problems := lua.New(requirable{libraries}).Compile(file.Path, file.Text)
	if problems.HasErrors() {
		return nil, problems
	}
	return script, script.UnsetGlobals(lua.Declare(lua.Environment{}), "args", "checking")
}

// CheckCalls names the calls that cannot work in the task. place has what the loader knows of it.
func (a luaArgs) CheckCalls(place calls.Place) diag.List {
	place.Kind, place.HTTP = calls.Task, a.HTTP
	return a.origin.checkCalls(a.Script, place)
}

// CheckCalls names the calls that cannot work in the gate.
func (a gateArgs) CheckCalls(place calls.Place) diag.List {
	place.Kind, place.HTTP = calls.Gate, a.HTTP
	return a.origin.checkCalls(a.Script, place)
}

func (o origin) checkCalls(script schema.Path, place calls.Place) diag.List {
	if script == "" || isBuiltIn(script) {
		return nil
	}
	compiled, err := o.compile(script)
	if err != nil {
		return nil //nolint:nilerr // checkOwn reports it
	}
	if o != ofSite {
		place.Variables = calls.Names{}
	}
	return calls.Check(compiled.Uses(), place)
}

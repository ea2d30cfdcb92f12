package cli

import (
	"fmt"

	"github.com/pxrun/pxrun/internal/diag"
	"github.com/pxrun/pxrun/internal/input"
	"github.com/pxrun/pxrun/internal/report"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/lua/luatest"
	"github.com/pxrun/pxrun/modules/scripts"
)

func isLua(pathOrURI string) bool { return input.HasSuffix(pathOrURI, ".lua") }

// luaProblems checks a Lua file on its own. Unless it is a test its kind is unknown, so it may use the globals of every kind.
func luaProblems(path string, text []byte) diag.List {
	modules, api, given := scripts.Modules(path), lua.Declare(lua.Environment{}), []string{"args", "checking", "guests", "self"}
	if input.HasSuffix(path, testSuffix) {
		modules, api, given = lua.Folder(testModules(path)), luatest.API(), nil
	}
	script, problems := lua.New(modules).Compile(path, text)
	if problems.HasErrors() {
		return problems
	}
	return script.UnsetGlobals(api, given...)
}

// validateLua is validate for Lua files.
func validateLua(a *app, paths []string) error {
	var problems diag.List
	for _, path := range paths {
		text, err := input.ReadFile(path, lua.MaxSource)
		if err != nil {
			return invalid("%w", err)
		}
		problems = append(problems, luaProblems(path, input.Normalize(text))...)
	}
	if err := a.tell(diag.Sort(problems)); err != nil {
		return err
	}
	if a.global.json {
		return report.WriteObject(a.Out, map[string]any{"type": "valid", "files": paths, "runbooks": []string{}})
	}
	if a.global.quiet {
		return nil
	}
	_, err := fmt.Fprintf(a.Out, "Valid: %s.\n", report.Count(len(paths), "script"))
	return err
}

// Package luafile knows the Lua files of a site by their paths, and checks one without running it.
package luafile

import (
	"os"
	"path/filepath"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/lua/luatest"
	"github.com/pxrun/pxrun/modules/scripts"
)

// TestSuffix is how the names of test files end.
const TestSuffix = "_test.lua"

// Is reports whether a path or URI names a Lua file.
func Is(pathOrURI string) bool { return input.HasSuffix(pathOrURI, ".lua") }

// Check checks a Lua file on its own. Unless it is a test its kind is unknown, so it may use the globals of every kind.
func Check(path string, text []byte) diag.List {
	modules, api, given := scripts.Modules(path), lua.Declare(lua.Environment{}), []string{"args", "checking", "guests", "self"}
	if input.HasSuffix(path, TestSuffix) {
		modules, api, given = lua.Folder(TestModules(path)), luatest.API(), nil
	}
	script, problems := lua.New(modules).Compile(path, text)
	if problems.HasErrors() {
		return problems
	}
	return script.UnsetGlobals(api, given...)
}

// TestModules is the folder of what a test requires: lua/ beside its file or above its folder, or the folder itself if it is one.
func TestModules(file string) string {
	folder, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		folder = filepath.Dir(file)
	}
	for _, dir := range []string{filepath.Join(folder, "lua"), filepath.Join(filepath.Dir(folder), "lua")} {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			return dir
		}
	}
	return filepath.Join(folder, "lua")
}

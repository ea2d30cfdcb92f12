package scripts

import (
	"path/filepath"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/pxrun/pxrun/lua"
)

// origin is the absolute folder of the library that a script belongs to.
type origin string

// ofSite is the origin of all other scripts.
const ofSite origin = ""

// InLibrary is the value for runbooks.Options.InLibrary.
func InLibrary(root string) library.Compiler { return origin(root) }

func originOf(script schema.Path, libraries library.Set) origin {
	if lib := libraries.Holding(string(script)); lib != nil {
		return origin(lib.Root)
	}
	return ofSite
}

// LocateScript implements library.Scripted.
func (a *luaArgs) LocateScript(libraries library.Set) { a.origin = originOf(a.Script, libraries) }

// LocateScript implements library.Scripted.
func (a *gateArgs) LocateScript(libraries library.Set) { a.origin = originOf(a.Script, libraries) }

// folderOf is the folder of what a script requires. It never lies above a library.
func (o origin) folderOf(script schema.Path) string {
	dir := filepath.Dir(string(script))
	if abs, _ := filepath.Abs(dir); o != ofSite && abs == string(o) {
		return filepath.Join(dir, "lua")
	}
	return folderOf(script)
}

// hideVariables keeps the site's variables from the script of a library.
func (o origin) hideVariables(env *lua.Environment) {
	if o != ofSite {
		env.Variable = library.NoVariable
	}
}

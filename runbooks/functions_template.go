package runbooks

import (
	"path/filepath"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/zclconf/go-cty/cty/function"
)

// The `template` module renders files with the same functions as the site's HCL. This file supplies them.

// functionUser is implemented by the arguments of a module that renders a template.
type functionUser interface {
	UseFunctions(map[string]function.Function)
}

// fileCopier is implemented by the arguments of a module that copies local files. It compares their modes with the runbook's.
type fileCopier interface {
	UseRunbookFile(path string)
}

// BindScript supplies what module arguments need to know of the Lua script that has created their task: its file, and the HCL
// functions for its folder. lib is the script's library, or nil for a script of the site.
func (d *Document) BindScript(args any, script string, lib *library.Library) {
	if copier, ok := args.(fileCopier); ok {
		copier.UseRunbookFile(script)
	}
	if template, ok := args.(functionUser); ok {
		environment := d.around // what functions such as file() and env() may read
		environment.library, environment.isPrivate = lib, secret.HasPrivateMode(script)
		template.UseFunctions(environment.in(filepath.Dir(script)))
	}
}

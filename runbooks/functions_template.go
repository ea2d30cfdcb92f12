package runbooks

import (
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/zclconf/go-cty/cty/function"
)

// The `template` module renders files with the same functions as the site's HCL. This file supplies them.

// functionUser is implemented by the arguments of a module that renders a template.
type functionUser interface {
	UseFunctions(map[string]function.Function)
}

// BindFunctions supplies the HCL functions to module arguments that render a template, for a task that a Lua script in
// dir has created. lib is the script's library, or nil for a script of the site.
func (d *Document) BindFunctions(args any, dir string, lib *library.Library) {
	if template, ok := args.(functionUser); ok {
		environment := d.around // what functions such as file() and env() may read
		environment.library = lib
		template.UseFunctions(environment.in(dir))
	}
}

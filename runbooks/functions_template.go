package runbooks

import (
	"maps"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"
)

// The `template` module renders files with the same functions as the site's HCL. This file supplies them.

// functionUser is implemented by the arguments of a module that renders a template.
type functionUser interface {
	UseFunctions(map[string]function.Function)
}

// legacyTemplateFunctions keep the behavior of earlier releases in the `template` module: replace treats "/var/" as
// literal text, coalesce accepts an empty string, and one secret element does not make length or lookup secret.
var legacyTemplateFunctions = map[string]function.Function{
	"replace":  stdlib.ReplaceFunc,
	"coalesce": stdlib.CoalesceFunc,
	"length":   withFallback(stdlib.LengthFunc, lengthFunc),
	"lookup":   withFallback(stdlib.LookupFunc, lookupFunc),
}

// withFallback calls the second function with the arguments that the first one rejects.
func withFallback(first, second function.Function) function.Function {
	return function.New(&function.Spec{
		VarParam: &function.Parameter{Name: "value", Type: cty.DynamicPseudoType, AllowNull: true, AllowDynamicType: true, AllowMarked: true},
		Type:     function.StaticReturnType(cty.DynamicPseudoType),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			// HCL converts arguments to the declared types, such as a numeric key to a string. This wrapper declares none, so it
			// converts them itself.
			for i, param := range second.Params()[:min(len(args), len(second.Params()))] {
				converted, err := convert.Convert(args[i], param.Type)
				if err != nil {
					return cty.NilVal, function.NewArgError(i, err)
				}
				args[i] = converted
			}
			if v, err := first.Call(args); err == nil {
				return v, nil
			}
			return second.Call(args)
		},
	})
}

// templateFunctions returns the functions of an HCL file, adapted for the `template` module.
func templateFunctions(ofFile map[string]function.Function, secrets *secret.Redactor) map[string]function.Function {
	all := maps.Clone(ofFile)
	maps.Copy(all, secrets.Watch(legacyTemplateFunctions)) // what they derive from a secret is masked too
	return all
}

// BindFunctions supplies the HCL functions to module arguments that render a template, for a task that a Lua script in
// dir has created. lib is the script's library, or nil for a script of the site.
func (d *Document) BindFunctions(args any, dir string, lib *library.Library) {
	if template, ok := args.(functionUser); ok {
		environment := d.around // what functions such as file() and env() may read
		environment.library = lib
		functions := environment.in(dir)
		template.UseFunctions(templateFunctions(functions, environment.secrets))
	}
}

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

// functionUser is implemented by the arguments of a module that renders a template.
type functionUser interface {
	UseFunctions(map[string]function.Function)
}

// legacyTemplateFunctions keeps the results of existing templates. In the module template, replace takes "/var/" literally,
// coalesce accepts an empty string, and one secret element does not make the result of length or lookup secret.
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

// templateFunctions adapts the functions of a file to the module template.
func templateFunctions(ofFile map[string]function.Function, secrets *secret.Redactor) map[string]function.Function {
	all := maps.Clone(ofFile)
	maps.Copy(all, secrets.Watch(legacyTemplateFunctions))
	return all
}

// BindFunctions completes the arguments that a script in dir has given to a module. user is nil for a script of the site.
func (d *Document) BindFunctions(args any, dir string, user *library.Library) {
	if template, ok := args.(functionUser); ok {
		around := d.around
		around.library = user
		template.UseFunctions(templateFunctions(around.in(dir), around.secrets))
	}
}

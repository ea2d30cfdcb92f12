package secret

import (
	"maps"
	"slices"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// unwatched functions make no new text. Most take collections, which are costly to look through; the functions inside of try and
// of a template are watched themselves.
var unwatched = []string{
	"alltrue", "anytrue", "can", "chunklist", "coalesce", "coalescelist", "compact", "concat", "contains", "distinct", "element", "flatten",
	"index", "keys", "length", "lookup", "merge", "one", "reverse", "sensitive", "setintersection", "setproduct", "setsubtract", "setunion",
	"slice", "sort", "templatefile", "tolist", "tomap", "toset", "try", "values", "zipmap",
}

// Watch returns functions that report to r what they make of secrets, before anything else sees it.
func (r *Redactor) Watch(functions map[string]function.Function) map[string]function.Function {
	if r == nil {
		return functions
	}
	all := maps.Clone(functions)
	for name, f := range functions {
		if !slices.Contains(unwatched, name) {
			all[name] = r.watch(f, name == "file" || name == "env")
		}
	}
	return all
}

// watch wraps a function, which still does all checks itself. One that reads by a name yields a secret only if the name is marked.
func (r *Redactor) watch(f function.Function, reads bool) function.Function {
	spec := &function.Spec{
		Description: f.Description(), Params: f.Params(), VarParam: f.VarParam(), Type: function.StaticReturnType(cty.DynamicPseudoType),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			result, err := f.Call(args)
			if err == nil && (!reads || result.IsMarked()) {
				r.addResult(args, result)
			}
			if reads && err == nil {
				eachText(result, true, r.Recognize)
			}
			return result, err
		},
	}
	for i := range spec.Params {
		allowAll(&spec.Params[i])
	}
	if spec.VarParam != nil {
		allowAll(spec.VarParam)
	}
	return function.New(spec)
}

func allowAll(p *function.Parameter) {
	p.AllowMarked, p.AllowNull, p.AllowUnknown, p.AllowDynamicType = true, true, true, true
}

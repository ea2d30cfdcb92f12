package lua

import (
	"context"
	"errors"
)

func siteVariable(env Environment) Func {
	return Func{
		Name: "var",
		Doc: "Returns a variable of the site, like `var.NAME` in HCL. The strings in a sensitive variable are secrets. " +
			"To read a cluster's `vars`, use the `vars` of any node in that cluster.",
		Params:  []Param{{Name: "name", Type: typeText, Doc: "the name of the `variable` block"}},
		Returns: []Param{{Name: "value", Type: typeAny, Doc: "the variable's value; lists, sets, maps and objects are tables"}},
		Errors:  "there is no such variable",
		Example: `local domain = var("domain")`,
		Call: func(_ context.Context, args []Value) ([]Value, error) {
			if env.Variable == nil {
				return nil, errors.New("site variables are not available here")
			}
			return oneResult(env.Variable(args[0].(string)))
		},
	}
}

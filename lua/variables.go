package lua

import (
	"context"
	"errors"
)

func siteVariable(env Environment) Func {
	return Func{
		Name: "var",
		Doc: "A variable of the site, as `var.NAME` in HCL. The strings of a sensitive one are secrets. " +
			"The `vars` of a cluster are among those of each of its nodes.",
		Params:  []Param{{Name: "name", Type: typeText, Doc: "the name of its `variable` block"}},
		Returns: []Param{{Name: "value", Type: typeAny, Doc: "its value; lists, sets, maps and objects are tables"}},
		Errors:  "there is no such variable",
		Example: `local domain = var("domain")`,
		Call: func(_ context.Context, args []Value) ([]Value, error) {
			if env.Variable == nil {
				return nil, errors.New("there are no variables here")
			}
			return oneResult(env.Variable(args[0].(string)))
		},
	}
}

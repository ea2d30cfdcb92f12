package scripts

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lua"
)

// variablesOf is the value for lua.Environment.Variable.
func variablesOf(site *inventory.Site) func(name string) (lua.Value, error) {
	return func(name string) (lua.Value, error) {
		v, ok := site.Vars[name]
		if !ok {
			known := slices.Sorted(maps.Keys(site.Vars))
			return nil, fmt.Errorf("the site has no variable %q.%s", name, diag.DidYouMean(name, known))
		}
		return value(secret.Spread(v)), nil
	}
}

package lua_test

import (
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAMissingValueDoesNotWidenAFilter(t *testing.T) {
	for _, call := range []string{
		`c:guests{tag = args.tag}`,
		`c:guests({})`,
		`c:guests({tag = args.tag, ha = true})`,
		`c:guests({node = "pve1", ["pool"] = args.pool})`,
		`c:guests({node = args.node, status = "running"})`,
		`c:guests((function() return {name = args.name} end)())`,
		`hosts{group = args.group}`,
		`hosts({cluster = c.name, tag = args.tag})`,
		`hosts({var = {site = args.site}})`,
	} {
		env, _ := world()
		result, err := in(t, env, `local c, args = cluster(), {} return pcall(function() return `+call+` end) == false, #c:guests()`)
		require.NoError(t, err, call)
		assert.Equal(t, "{true, 1}", lua.Show(result.Values), call)
	}
}

func TestOrdinaryFiltersSelect(t *testing.T) {
	for call, want := range map[string]float64{
		`c:guests()`:           1,
		`c:guests(nil)`:        1,
		`c:guests{ha = true}`:  1,
		`c:guests{ha = false}`: 0,
		`c:guests({name = "d*", pool = args.pool})`:          1,
		`c:guests({ha = #hosts{name = "*", tag = nil} > 0})`: 1,
		`hosts()`:                3,
		`hosts{cluster = "lab"}`: 2,
		`hosts{group = args.group or "databases"}`:                    1,
		`({guests = function(_, t) return t end}):guests{1, x = nil}`: 1,
	} {
		env, _ := world()
		result, err := in(t, env, `local c, args = cluster(), {} return #`+call)
		require.NoError(t, err, call)
		assert.Equal(t, list(want), result.Values, call)
	}
}

package lua_test

import (
	"context"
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

func TestAMissingValueDoesNotWidenATask(t *testing.T) {
	for arguments, want := range map[string]int{
		`{hosts = args.host, name = args.name}`: 0,
		`{hosts = "pve1", name = args.name}`:    1,
		`{name = "chrony"}`:                     1,
	} {
		env, _ := world()
		tasks := 0
		env.Task = func(context.Context, string, map[string]lua.Value) (map[string]lua.Value, error) {
			tasks++
			return map[string]lua.Value{}, nil
		}
		_, err := in(t, env, `local args = {} task("service", `+arguments+`)`)
		assert.Equal(t, want == 0, err != nil, "%s: %v", arguments, err)
		assert.Equal(t, want, tasks, arguments)
	}
}

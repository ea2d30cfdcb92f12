package lua_test

import (
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

func TestALocalStaysSharedAfterACaughtError(t *testing.T) {
	dir := site(t, map[string]string{"lua/fails.lua": `error("at load")`})
	for _, caught := range []string{
		`pcall(error, "x")`,
		`pcall(error, {})`,
		`xpcall(error, tostring)`,
		`pcall(xpcall, error, error)`,
		`pcall(function() return 1 + {} end)`,
		`pcall(function() pcall(type, 1) error("after an inner pcall") end)`,
		`pcall(function() local function f() f() end f() end)`,
		`pcall(function() local function f(...) f(unpack({}, 1, 7000)) end f() end)`,
		`pcall(table.sort, {1, 2}, function() error("x") end)`,
		`pcall(string.gsub, "a", ".", error)`,
		`pcall(require, "fails")`,
		`pcall(wait, function() error("x") end)`,
		`pcall(parallel, {1, 2}, function() error(n) end)`,
		`parallel({1, 2}, function() pcall(error, n) end)`,
	} {
		env, _ := world()
		src := `local n = 0 local function count() n = n + 1 return n end ` + caught + ` count() n = n + 10 return count(), n`
		result, err := compile(t, lua.New(lua.Folder(dir)), "x.lua", src).Run(t.Context(), lua.Call{API: lua.Declare(env)})
		require.NoError(t, err, caught)
		require.Equal(t, list(12.0, 12.0), result.Values, caught)
	}
}

func TestAClosureOutlivesTheCallThatFailed(t *testing.T) {
	require.Equal(t, list(6.0, 7.0), values(t, `
		local count
		pcall(function() local n = 5 count = function() n = n + 1 return n end error("x") end)
		local a, b, c, d = 1, 2, 3, 4
		return count(), count()`))
}

package lua_test

import (
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

func TestScenarioLargeKeysLongListsAndGrowingTextsFitTheLimitsOfAGate(t *testing.T) {
	env, _ := world()
	for _, src := range []string{
		`local all = {} for i = 1, 1000 do local t = {[10010050] = 1} t[999999999] = 2 rawset(t, 500000, 3) table.insert(t, 60000000, 4) all[i] = t end
		 local keys = {} for k in pairs(all[1]) do keys[#keys + 1] = k end
		 assert(table.concat(keys, " ") == "10010050 999999999 500000 60000000" and #all[1] == 0)`,
		`assert(#list.group({{id = 10010050}, {id = 10010050}}, "id")[10010050] == 2)`,
		`for _, n in ipairs({16382, 16383, 16384, 40000}) do
		   local t = {} for i = 1, n do table.insert(t, i) end
		   table.insert(t, 1, 0) assert(#t == n + 1 and t[n + 1] == n)
		   assert(table.remove(t, 1) == 0 and #t == n and t[n] == n and t[n + 1] == nil)
		   local count = 0 for i, v in ipairs(t) do assert(i == v) count = i end assert(count == n)
		   count = 0 for i in pairs(t) do count = count + 1 assert(i == count) end assert(count == n)
		   assert(#list.sort(t) == n and list.contains(t, n) and #json.decode(json.encode(t)) == n)
		   table.sort(t, function(a, b) return a > b end) assert(t[1] == n and table.remove(t) == 1 and #t == n - 1)
		 end`,
		`local s = "" for i = 1, 6000 do s = s .. ("x"):rep(49) .. "\n" end assert(#s == 300000)`,
	} {
		_, err := compile(t, lua.New(nil), "x.lua", src).Run(t.Context(), lua.Call{API: lua.Declare(env)})
		require.NoError(t, err, src)
	}
}

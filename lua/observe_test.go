package lua_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

// outerState has the variables around a drawn step. state() is the oracle: it describes all of them deeply, in plain Lua.
const outerState = `
local function make() return {2, 1, 3, kid = {2, 1, 3}} end
local function counter() local n = 0 return function(v) n = v or n return n end end
local function put(t, v) t.put = v end
local function same(...) return ... end
local up, outer, count = 0, make(), counter()
global, shared = 0, make()
local function dump(v)
	if type(v) ~= "table" then return type(v) == "function" and "function" or tostring(v) end
	local parts = {}
	for k, item in pairs(v) do parts[#parts + 1] = dump(k) .. "=" .. dump(item) end
	table.sort(parts)
	return "{" .. table.concat(parts, ",") .. "}" .. dump(getmetatable(v))
end
local function state() return dump({up, outer, count(), global, shared, fresh}) end
`

// stepDrawer draws the statements of a step. Each assigns a new number, so only mayCancel lets a change go unseen by the oracle.
type stepDrawer struct {
	*rand.Rand
	number    int
	mayCancel bool
}

func (d *stepDrawer) oneOf(choices ...string) string { return choices[d.IntN(len(choices))] }

func (d *stepDrawer) table() string {
	t := d.oneOf("outer", "shared", "_G.shared", "own", "own", "own", "own", "make()", `json.decode('{"kid":[2,1]}')`)
	return fmt.Sprintf(d.oneOf("%s", "%s.kid", "same(%s)", "({%s})[1]", "list.map({%s}, same)[1]", "select(2, pcall(same, %s))", "next({[%s] = 1})"), t)
}

func (d *stepDrawer) statement(depth int) string {
	d.number++
	var text string
	switch kind := d.IntN(10); {
	case kind < 4 && depth > 0:
		text = fmt.Sprintf(d.oneOf(
			`if v == "no" then %s end`, `if v == "yes" then %s end`, `for _ = 1, 2 do pcall(function() %s error("x") end) break end`,
			`step("sN", function() %s end)`, `wait(function() %s return true end)`, `local f = function() %s end f()`,
			`local _ = setmetatable({}, {__index = function() %s end}).x`, `string.gsub("a", ".", function() %s end)`,
			`local own, mine = make(), 0 %s`, `local up, count = 0, counter() %s`, `pcall(parallel, {1}, function() %s end)`,
		), "\x00")
		text = strings.ReplaceAll(text, "N", fmt.Sprint(d.number))
		return "do " + strings.Replace(text, "\x00", d.statement(depth-1)+" "+d.statement(depth-1), 1) + " end"
	case kind < 5:
		text = d.oneOf(`up = N`, `global = N`, `fresh = N`, `count(N)`, `mine = N`, `mine = N`, `counter()(N)`, `mine, up = N, N`, `function fresh() end`)
	case kind < 6:
		d.mayCancel = true
		text = d.oneOf(`table.sort(t)`, `table.remove(t)`, `table.remove(t, 1)`, `t[1] = nil t[1] = 0`)
	default:
		text = d.oneOf(`t.x = N`, `t[#t + 1] = N`, `table.insert(t, N)`, `table.insert(t, 1, N)`, `rawset(t, "y", N)`, `setmetatable(t, {N})`,
			`put(t, N)`, `function t.fN() end`, `function t:mN() end`, `setmetatable({}, {__newindex = t}).z = N`, `mine = #t`)
	}
	return "do local t = " + d.table() + " " + strings.ReplaceAll(text, "N", fmt.Sprint(d.number+10)) + " end"
}

func TestAResumeSkipsADrawnStepOnlyIfItLeftTheOuterStateAlone(t *testing.T) {
	refusals := 0
	const seeds = 500
	for seed := range uint64(seeds) {
		d := &stepDrawer{Rand: rand.New(rand.NewPCG(seed, 0))}
		body := d.statement(3)
		if seed%2 == 0 {
			body += "\n" + d.statement(2)
		}
		src := outerState + `print(state())
			step("s", function() local v, own, mine = h:query("get x"), make(), 0
			` + body + ` end)
			print(state()) h:run("die") return state()`
		r := newRecordedRun(t, "x")
		_, err := r.process(src)
		require.ErrorIs(t, err, context.Canceled, "seed %d: %s", seed, body)
		before, after := r.printed[0], r.printed[1]
		clear(r.files)

		values, err := r.process(src)
		if err == nil {
			require.Equal(t, []lua.Value{after}, values, "seed %d: %s", seed, body)
			continue
		}
		refusals++
		require.ErrorContains(t, err, "may change a variable outside itself", "seed %d: %s", seed, body)
		require.True(t, before != after || d.mayCancel, "seed %d is refused without a change: %s", seed, body)
	}
	require.InDelta(t, seeds/2, refusals, seeds/4, "both outcomes must be common")
}

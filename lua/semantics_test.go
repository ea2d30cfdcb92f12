package lua_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// asInLua are programs that the interpreter alone gets wrong, and what Lua 5.1 prints for them.
var asInLua = []struct{ src, want string }{
	{`local a, b = 1, 2 a, b = b, a print(a, b)`, "2\t1"},
	{`local a, b = 1, 2 a, b = b, a + b print(a, b)`, "2\t3"},
	{`local a = 1 a = 2, print(a)`, "1"},
	{`print(#{"a", "b", name = tostring(1)})`, "2"},
	{`local t = {1, 2, 3} t[#t] = nil print(table.remove(t), #t)`, "2\t1"},
	{`print("0230" + 0, -"010", "0x10" * "1e1", (pcall(function() return "0b1" + 0 end)))`, "230\t-10\t160\tfalse"},
	{`for i = "1", "010", "9" do print(i) end`, "1\n10"},
	{`local ok, t = true, {up = false} ok = ok and (t.up and t.ready) print(ok)`, "false"},
	{`local a, t = 1, {x = 2} a = (t.x or 0) and a print(a)`, "1"},
	{`local function f(s) local n = 1 s = tostring(s) print(s, n) end f(2)`, "2\t1"},
	{`local function f(...) local a, b = 1, 2 a = (...) print(a, b) end f(3)`, "3\t2"},
	{`local t = {} t.x, t.x = 1, 2 print(t.x)`, "1"},
	{`local t, n = {}, 1 local function f() n = 2 return "x" end t[n] = f() print(t[2])`, "x"},
	{`local print = function(s) print(s .. "!") end print("a")`, "a!"},
	{`local f = function() return f end print(f())`, "nil"},
	{`local f = function(n) return n > 0 and f(n - 1) end print((pcall(f, 0)), (pcall(f, 1)))`, "true\tfalse"},
	{`for _ in pairs({1}) do break end for _ in pairs({1}) do if false then local x end end print(1)`, "1"},
	{`do local a, b, c = 1, 2, 3 end for k in next, {"x"} do print(k) end`, "1"},
	{`local f while true do do local x = 1 f = function() return x end break end end local y = 2 print(f())`, "1"},
	{`local t = {[print(1) or 1] = "a", print(2) or "b", [1] = "c"} print(t[1])`, "1\n2\nb"},
	{`print(#{` + strings.Repeat("1,", 50) + `unpack({1, 2})}, #{` + strings.Repeat("1,", 26_000) + `})`, "52\t26000"},
	{`print(0010, 1e999, 1 % 0.1, math.mod(-1, 3), math.ceil(-0.5))`, "10\tinf\t0\t-1\t-0"},
	{`print(math.floor(math.log10(1000)), 27 ^ (1 / 3) == 3, 10 ^ 308 == 1e308)`, "3\ttrue\ttrue"},
	{`print(("%.17g %.17g %.17g"):format(1.1 ^ 100, math.exp(1), math.log(10)))`,
		"13780.612339822381 2.7182818284590451 2.3025850929940459"},
	{"local function f() error('x', 2) end\nprint(pcall(function() setmetatable({}, {__newindex = f}).a = 1 end))",
		"false\tx.lua:2: x"},
	{`print(pcall(error, "x")) print(pcall(error))`, "false\tx\nfalse\tnil"},
	{`print(xpcall(error, function() error("again") end))`, "false\terror in error handling"},
	{`print(pcall(function() ({[""] = error})[""]("x", 0) end))`, "false\tx"},
	{`local t = {1, x = 2} for k in pairs(t) do print(k) table.remove(t) end`, "1\nx"},
	{`print(("%4s|%#x|%+x"):format("é", 0, 255), ("ab"):rep("2"), table.maxn({[2.5] = 1}))`, "  é|0|ff\tabab\t2.5"},
	{"--[== title\n\fprint('\\'--[=', [[--[=]]) --[=[ ' ]] ]=]\v--[=", "'--[=\t--[="},
}

func TestResultsAreThoseOfLua(t *testing.T) {
	for _, c := range asInLua {
		_, printed, err := run(t, c.src)
		assert.NoError(t, err, c.src)
		assert.Equal(t, c.want, printed, c.src)
	}
}

func TestLuaConfirmsTheExpectedResults(t *testing.T) {
	var programs []string
	for _, c := range asInLua {
		programs = append(programs, c.src)
	}
	for i, printed := range printedByLua(t, programs) {
		assert.Equal(t, asInLua[i].want+"\n", printed, programs[i])
	}
}

func TestWhatLuaLacksKeepsWorking(t *testing.T) {
	for _, c := range []struct{ src, want string }{
		{`local n = 0 local function f() n = n + 1 end for i = 1, 3 do f() goto continue local x ::continue:: end print(n)`, "3"},
		{`local t = {} ::again:: local n = #t t[n + 1] = function() return n end if n < 1 then goto again end print(t[1]())`, "0"},
		{`print(#setmetatable({}, {__len = function() return 7 end}))`, "7"},
		{`local t = {2, 2, 1, 2, 2, 1, 2} table.sort(t, function(a, b) return a <= b end) print(table.concat(t))`, "1122222"},
		{`print(("%s"):format(nil), (("x"):gsub("x", "5%")), tonumber("-ff", 16), tonumber("nan"), 0 / 0)`, "nil\t5%\t-255\tnil\tnan"},
	} {
		_, printed, err := run(t, c.src)
		assert.NoError(t, err, c.src)
		assert.Equal(t, c.want, printed, c.src)
	}
}

// This is no row of asInLua, since the print of printedByLua does not see a program's globals.
func TestPrintUsesAReplacedTostring(t *testing.T) {
	_, printed, err := run(t, `tostring = type print(1, nil) tostring = function(v) return #v end print("ab")`)
	assert.NoError(t, err)
	assert.Equal(t, "number\tnil\n2", printed)

	_, _, err = run(t, `tostring = function() end print(1)`)
	assert.ErrorContains(t, err, "print needs a string from tostring, but got nil")
}

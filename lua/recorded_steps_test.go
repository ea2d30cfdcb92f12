package lua_test

import (
	"context"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAStepReturnsWhatItsFunctionReturned(t *testing.T) {
	for returned, check := range map[string]string{
		`{[101] = "a", ["101"] = "b", [999999999] = true}`: `a[101] == "a" and a["101"] == "b" and a[999999999]`,
		`{"x", "y", n = 2, [0.5] = 1, [false] = 3}`:        `#a == 2 and a.n == 2 and a[0.5] == 1 and a[false] == 3`,
		`nil, "why", 3`:                `a == nil and b == "why" and c == 3`,
		`"\0\255\200", 1/0, 0.1`:       `a == "\0\255\200" and b == 1/0 and c == 0.1`,
		`cluster():guests()`:           `a[1].id == 100 and a[1].host.name == "pve1" and a[1]:start()`,
		`{[h] = 1, at = h}, cluster()`: `a.at == h and a.at:query("get x") == "no" and b.name == "lab"`,
		`json.decode("[]")`:            `json.encode(a) == "[]"`,
		`(function() local t = {} t.self = t return t, t end)()`: `a.self == a and b == a`,
	} {
		src := `local a, b, c = step("s", function() return ` + returned + ` end) assert(` + check + `) h:run("die")`
		newRecordedRun(t).resumed(src)
	}
}

func TestAResultThatCannotBeStoredIsAnErrorAtItsLine(t *testing.T) {
	for returned, want := range map[string]string{
		`{list = {print}}`:        "list[1]: a function cannot be stored",
		`1, setmetatable({}, {})`: "result 2: a table with a metatable cannot be stored",
		`{"` + password + `"}`:    "the value contains a secret",
	} {
		r := newRecordedRun(t)
		_, err := r.process("\n" + `step("s", function() return ` + returned + ` end)`)
		require.ErrorContains(t, err, "x.lua:2: step: ", returned)
		require.ErrorContains(t, err, want, returned)
		assert.Empty(t, r.steps.kept)
	}
}

func TestAStepThatCannotBeReplayedMustNotChangeOuterVariables(t *testing.T) {
	for body, refused := range map[string]bool{
		`seen = v`: true, `t[v] = 1`: true, `table.insert(t, v)`: true, `local u = t u.x = v`: true, `add(t, v)`: true,
		`local u = {} u.x = v table.insert(u, v) return u`: false,

		`local u = getShared(); u.x = 1`:                  true,
		`getShared().x = 1`:                               true,
		`local u; u = t; u.x = 1`:                         true,
		`local u = {t = t}; u.t.x = 1`:                    true,
		`local x; local u = x or t; u.x = 1`:              true,
		`local function set(u) u.x = 1 end set(t)`:        true,
		`object:set()`:                                    true,
		`local put = table.insert; put(t, v)`:             true,
		`pcall(table.insert, t, v)`:                       true,
		`function t.f() end`:                              true,
		`do local t = {} end t.x = 1`:                     true,
		`lib.add(t, v)`:                                   true,
		`require("lib").count()`:                          true,
		`_G.seen = v`:                                     true,
		`local u = {} local w = u; w.t = t; u.t.x = 1`:    true,
		`for _, u in ipairs({t}) do u.x = 1 end`:          true,
		`local u = {} for i = 1, 2 do u.x = 1; u = t end`: true,
		`parallel({t}, function(u) u.x = 1 end)`:          true,
		`setmetatable({}, {__index = {t = t}}).t.x = 1`:   true,
		`v:gsub(".", function(c) t[c] = 1 end)`:           true,

		`local u = {list = {}, t = t} table.insert(u.list, v) return u`:                               false,
		`local u = {} add(u, v) lib.add(u, v) return u`:                                               false,
		`local u = {} u[v] = u[v] or {} table.insert(u[v], h.name) return u`:                          false,
		`local u = cluster():guests() table.sort(u, function(a, b) return a.id < b.id end) return #u`: false,
		`local u = json.decode('{"a":[2,1]}') table.sort(u.a) return u`:                               false,
		`local u = {[h.name] = {2, 1}} for _, list in pairs(u) do table.sort(list) end`:               false,
		`local u = {} for _, g in ipairs(cluster():guests()) do u[g.id] = {at = h} u[g.id].n = 1 end`: false,
		`local u = h:facts() u.x = 1`:                                                                 false,
		`local t = {} t.x = 1`:                                                                        false,
	} {
		src := `local t = {} local function add(to, v) to[v] = true end
			local function getShared() return t end
			local lib, object = require("lib"), {} function object:set() self.x = 1 end
			step("s", function() local ok, v = pcall(h.query, h, "get x") ` + body + ` end)
			h:run("die")`
		r := newRecordedRun(t)
		_, err := r.process(src)
		require.Error(t, err)
		clear(r.files)
		_, err = r.process(src)
		if refused {
			require.ErrorContains(t, err, `the completed step "s" may change a variable outside itself in line `, body)
			assert.Empty(t, r.changes, body)
		} else {
			require.NoError(t, err, body)
		}
	}
}

func TestACompletedStepFollowsARetryOrRefuses(t *testing.T) {
	const retried = `local ok = tostring((pcall(step, "a", function() h:run("need ready") end))) `
	for rest, want := range map[string]string{
		`step("b", function() h:run("log " .. ok) end)`:                         "log false,need ready,log true",
		`if step("b", function() return ok end) == "true" then h:run("go") end`: "need ready,go",
		`step("b", function() h:run("one") h:run("log " .. ok) end)`:            "",
	} {
		r := newRecordedRun(t)
		_, err := r.process(retried + rest)
		require.NoError(t, err)
		r.flags["ready"] = true
		_, err = r.process(retried + rest)
		if want == "" {
			require.ErrorContains(t, err, `x.lua:1: the run cannot be resumed: the completed step "b"`)
			continue
		}
		require.NoError(t, err)
		assert.Equal(t, want, strings.Join(r.changes, ","))
	}
}

func TestACompletedStepFollowsOtherArguments(t *testing.T) {
	const src = ` step("s", function() n = arg h:run(n) end) h:run("need ready")`
	r := newRecordedRun(t)
	_, err := r.process(`local arg = "a"` + src)
	require.Error(t, err)
	r.edited = true
	_, err = r.process(`local arg = "b"` + src)
	require.ErrorIs(t, err, errDoubt)
	r.choice = resume.ChoiceStartOver
	_, err = r.process(`local arg = "b"` + src)
	require.ErrorContains(t, err, "not ready")
	assert.Equal(t, []string{"a", "b"}, r.changes)
}

func TestHostsAndGuestsKeepTheirIdentityThroughAStep(t *testing.T) {
	const src = `local g = cluster():guests()[1]
		local t, same = step("s", function() h:query("get x") return {[h] = 1, [g] = 2}, g end)
		assert(t[host("pve1")] == 1 and t[g] == 2 and same == g) h:run("die")`
	r := newRecordedRun(t)
	r.resumed(src)
	clear(r.files)
	_, err := r.process(src)
	require.NoError(t, err, "on another controller")
}

// What the observation of a step adds to its instructions.
func BenchmarkLoopInStep(b *testing.B) {
	for name, body := range map[string]string{"add": `x = x + i`, "field": `t.x = i`, "table": `x = {}`} {
		b.Run(name, func(b *testing.B) {
			script := compile(b, lua.New(nil), "x.lua", `step("s", function() local x, t = 0, {} for i = 1, 10000 do `+body+` end end)`)
			before := busy(b)
			for b.Loop() {
				env, _ := world(func(e *lua.Environment) { e.Steps = &memory{} })
				root := replay.New(replay.Config{Redact: strings.Clone, Write: func(context.Context, replay.Batch) error { return nil }})
				_, err := script.Run(root.In(b.Context()), lua.Call{API: lua.Declare(env)})
				require.NoError(b, err)
			}
			b.ReportMetric(float64(busy(b)-before)/float64(b.N*10000), "cpu-ns/round")
		})
	}
}

func BenchmarkThousandSteps(b *testing.B) {
	script := compile(b, lua.New(nil), "x.lua", `for i = 1, 1000 do step("s" .. i, function() return {n = i} end) end`)
	for b.Loop() {
		env, _ := world(func(e *lua.Environment) { e.Steps = &memory{} })
		root := replay.New(replay.Config{Redact: strings.Clone, Write: func(context.Context, replay.Batch) error { return nil }})
		_, err := script.Run(root.In(b.Context()), lua.Call{API: lua.Declare(env)})
		require.NoError(b, err)
	}
}

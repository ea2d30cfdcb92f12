package lua_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

// resumeWithoutReplay resumes a script on another controller, which cannot replay the step with the given body.
func resumeWithoutReplay(t *testing.T, before, body, after string) ([]lua.Value, error) {
	t.Helper()
	src := before + `
		step("s", function() local v = h:query("get x");
		` + body + ` end) h:run("die") ` + after
	return killedElsewhere(t, src).process(src)
}

func TestAResumeNeverDropsAnIndirectWriteOfAStep(t *testing.T) {
	const shared = `local t = {name = "a"} local all = {t} local function set(u) u[1] = 1 end `
	for _, tt := range []struct{ before, body string }{
		{body: `for _, u in ipairs(list.filter(all, "name")) do u[1] = 1 end`},
		{body: `list.sort(all, "name")[1][1] = 1`},
		{body: `list.group(all, "name").a[1][1] = 1`},
		{body: `list.map({{at = t}}, "at")[1][1] = 1`},
		{body: `list.map({setmetatable({}, {__index = {at = t}})}, "at")[1][1] = 1`},
		{body: `list.keys({[t] = 1})[1][1] = 1`},
		{body: `for u in pairs(list.group({{at = t}}, "at")) do u[1] = 1 end`},
		{body: `list.map(all, assert)[1][1] = 1`},
		{body: `for u in pairs(rawset({}, t, 1)) do u[1] = 1 end`},
		{body: `local _, u = pairs(t) u[1] = 1`},
		{body: `local _, u = pairs(all) u[1][1] = 1`},
		{body: `local _, u = pairs({})(all) u[1] = 1`},
		{body: `for _, u in pairs({}), all do u[1] = 1 end`},
		{body: `for _ in function(_, u) if not u then return t end u[1] = 1 end do end`},
		{body: `local set = function(u) set(u) end set(t)`},
		{body: `setmetatable({}, {__index = function() return set end}).f(t)`},
		{body: `(setmetatable({}, {__concat = function() return t end}) .. "")[1] = 1`},
		{body: `getmetatable(setmetatable({}, {__metatable = t}))[1] = 1`},
		{before: `local put = table.insert table.insert = nil`, body: `put(t, 1)`},
		{before: `local put = table.insert function table.insert(...) put(...) end`, body: `table.insert(t, 1)`},
		{before: `local each = pairs(all)`, body: `for _, u in each, all do u[1] = 1 end`},
		{before: `function string.note() t[1] = 1 end`, body: `v:note()`},
		{before: `setmetatable(t, {__call = table.insert})`, body: `t(1)`},
		{before: `setmetatable(_G, {__index = function() t[1] = 1 end})`, body: `local _ = unset`},
		{before: `getmetatable(cluster():guests()[1]).__call = function() t[1] = 1 end`, body: `cluster():guests()[1]()`},
		{before: `getmetatable(cluster():guests()[1]).__newindex = t`, body: `cluster():guests()[1][1] = 1`},
		{before: `getmetatable(cluster():guests()[1]).__index = {at = t}`, body: `cluster():guests()[1].at[1] = 1`},
		{before: `setmetatable(string, {__index = {at = t}})`, body: `v.at[1] = 1`},
		{before: `function tostring() t[1] = 1 return "" end`, body: `print(v)`},
		{before: `all["(keys)"] = t`, body: `all["(keys)"][1] = 1`},
		{before: `local function visit(u, deeper) if deeper then visit(t) else u[1] = 1 end end`, body: `visit({}, true)`},
		{before: `local u = setmetatable({}, {__call = pairs({})}) u[t] = 1`, body: `u()[1] = 1`},
		{body: `local function visit(u, deeper) if deeper then visit(t) else u[1] = 1 end end visit({}, true)`},
		{body: `local u do local u = function() u = t end u() end u[1] = 1`},
		{body: `local function f(...) select(2, ...)[1] = 1 end f(1, unpack(all))`},
		{body: `local u = {} setmetatable({}, {__newindex = u}).at = t u.at[1] = 1`},
		{body: `local u = list.map({"{}"}, json.decode)[1] u.at = t u.at[1] = 1`},
		{body: `local s = "a" or {gsub = function() end} s:gsub(".", function(c) set(t) end)`},
		{body: `list.map({{[t] = 1}}, (pairs({})))[1][1] = 1`},
		{body: `for _, u in pairs((select(2, pairs(all)))) do u[1] = 1 end`},
		{body: `local function each() return pairs({}), all end for _, u in each() do u[1] = 1 end`},
		{body: `xpcall(function() error(t) end, set)`},
		{body: `pcall(unpack({pcall, set, t}))`},
		{body: `wait(function() return t end)[1] = 1`},
		{body: `step("inner", function() set(t) end)`},
		{body: `table.sort({t, t}, set)`},
		{before: `setmetatable(t, {__index = function(u) return rawget(u, "f") and 1 end})`, body: `local u = setmetatable({}, {__newindex = t}) function u.f() end`},
		{before: `local word = ("a b"):gmatch("%a") setmetatable(t, {__index = function() return word() == "b" and 1 end})`, body: `word()`},
		{before: `local g = cluster():guests()[1] setmetatable(t, {__index = function() return g.tags[9] end})`, body: `g:start() g.tags[9] = 1`},
	} {
		t.Run(tt.body, func(t *testing.T) {
			values, err := newRecordedRun(t).process(shared + tt.before + ` local v = ""; ` + tt.body + ` return t[1]`)
			require.NoError(t, err)
			require.Equal(t, []lua.Value{1.0}, values, "the body must really modify t")

			_, err = resumeWithoutReplay(t, shared+tt.before, tt.body, "")
			require.ErrorContains(t, err, "may change a variable outside itself")
		})
	}
}

func TestAStepThatOnlyReadsOuterTablesNeedsNoReplay(t *testing.T) {
	for _, body := range []string{
		`local u = list.filter(all, "name") table.insert(u, v)`,
		`local u = list.map({1, 2}, tostring) table.sort(u)`,
		`local u = json.decode(json.encode(all)) u[1].name = v:gsub(".", string.upper)`,
		`local u = {} for word in v:gmatch("%a+") do u[word] = all[1].name end`,
		`for _, g in ipairs(list.sort(cluster():guests(), "id")) do g.note = v end`,
		`local function count(n) return n > 0 and count(n - 1) end count(2)`,
		`local u = {[all[1]] = {2, 1}} for _, numbers in pairs(u) do table.sort(numbers) end`,
		`local function each(u) return ipairs(u) end for _, u in each(all) do print(u.name) end`,
		`local rows = list.map(all, function(u) return {} end) rows[1].n = 1`,
		`local C = {} C.__index = C function C:set() self.n = 1 end setmetatable({}, C):set()`,
		`setmetatable({}, {__index = all[1]}).name = v`,
		`local C = {} for k in pairs(all[1]) do C[k] = all[1][k] end setmetatable({}, C)`,
		`local actions = {yes = function(u) return u.name end} actions[v](all[1])`,
		`if v == 1 then for _, library in ipairs({math, os, time, text, regex, yaml, http, report, undo}) do library[v](all) end end`,
		`if v == 1 then for _, f in ipairs({log, fail, task, notify, var, secret, type, tonumber, table.concat}) do f(all) end end`,
		`if v == 1 then list[v](all) end`,
	} {
		_, err := resumeWithoutReplay(t, `local all = {{name = "a"}}`, body, "")
		require.NoError(t, err, body)
	}
}

func TestAMetatableOfTheGlobalsDoesNotPreventAResume(t *testing.T) {
	_, err := resumeWithoutReplay(t, `setmetatable(_G, {__index = error, __newindex = error})`, `print(text.trim(v))`, "")
	require.NoError(t, err)
}

// The other item runs after one second, and has removed its alias before the step ends.
func TestAnotherItemOfParallelDoesNotHideAWrite(t *testing.T) {
	for _, tt := range []struct{ body, other string }{
		{`lost() pause() alias[1] = 1`, `alias = t pause() alias = nil`},
		{`pause() local u = alias pause() lost() u[1] = 1`, `alias = t pause() alias = nil`},
		{`lost() pause() alias[1] = 1`, `wait(function() alias = t pause() alias = nil return true end)`},
		{`lost() put(pause() and alias, 1)`, `put = nil alias = t pause() alias = nil`},
		{`lost() local u = box pause() u.at[1] = 1`, `local u = box box = nil u.at = t pause() u.at = nil`},
		{`lost() local u = box pause() u()`, `setmetatable(box, {__call = function(_) t[1] = 1 end}) box = nil`},
	} {
		src := `local t, box, put, alias = {}, {}, table.insert
			local function lost() h:query("get x") end
			local function pause() return h:query("2s") end
			local function body() ` + tt.body + ` pause() end
			parallel({1, 2}, function(i) if i == 1 then step("s", body) else h:query("1s")
				` + tt.other + ` end end)
			if t[1] then h:run("die") end`
		synctest.Test(t, func(t *testing.T) {
			_, err := killedElsewhere(t, src).process(src)
			require.ErrorContains(t, err, "may change a variable outside itself", src)
		})
	}
}

// The first item's step runs while the second item is in the first of two attempts of a wait.
func scriptWithWait(inWait, inStep string) string {
	return `local t, box, alias = {add = function(self) self[1] = 1 end}, {}
		local function set(v) alias = v end
		parallel({{}, {}}, function(item, i)
			local own = i == 2 and set(nil)
			if i == 1 then h:query("1s") step("s", function() h:run("set y") ` + inStep + ` end) return end
			wait(function()
				if h:query("get y") == "yes" then return true end
				` + inWait + ` h:query("2s")
			end)
		end)
		h:run("die") return t[1]`
}

func TestAResumeLosesNoWriteThroughAnAliasFromAWait(t *testing.T) {
	for inWait, inStep := range map[string]string{
		`alias = t`:                       `alias[1] = 1`,
		`set(t)`:                          `if alias then table.insert(alias, 1) end`,
		`global = t`:                      `global:add()`,
		`box.at = {t}`:                    `box.at[1][1] = 1`,
		`box[i] = t`:                      `box[2][1] = 1`,
		`alias = function() t[1] = 1 end`: `alias()`,
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRecordedRun(t)
			src := scriptWithWait(inWait, inStep)
			_, err := r.process(src)
			require.ErrorIs(t, err, context.Canceled, inWait)
			r.changes = nil
			values, err := r.process(src)
			require.ErrorContains(t, err, "through a shared value", "%s: %v", inWait, values)
			require.Empty(t, r.changes)
		})
	}
}

// The wait is unfinished, and succeeds at once in the resume. So only the first run sees the alias.
func TestTheRecordSaysThatAnItemHasReadAnAliasFromAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecordedRun(t)
		src := scriptWithWait(`alias = t`, `if alias then alias[1] = 1 end end) step("dies", function() h:run("die")`)
		_, err := r.process(src)
		require.ErrorIs(t, err, context.Canceled)
		_, err = r.process(src)
		require.ErrorContains(t, err, "through a shared value")
	})
}

func TestOrdinaryAssignmentsInAWaitDoNotPreventAResume(t *testing.T) {
	for inWait, inStep := range map[string]string{
		`own = t`:                   `if own then own[2] = 1 end`,
		`tries = (tries or 0) + 1`:  `box.tries = tries`,
		`output = h:query("get y")`: `if output then output:find("no") end`,
		`box[i] = {}`:               `table.sort(box[i] or {})`,
		`item.disks = {}`:           `table.sort(item.disks or {})`,
		`table.insert(box, item)`:   `item.done = true`,
	} {
		synctest.Test(t, func(t *testing.T) {
			values := newRecordedRun(t).resumed(scriptWithWait(inWait, inStep+` t[1] = true`))
			require.Equal(t, []lua.Value{true}, values, inWait)
		})
	}
}

func TestALostMethodCallMayHaveResetAFieldOfItsGuest(t *testing.T) {
	const guest = `local g = cluster():guests()[1] `
	for _, edit := range []string{`g.status = "todo"`, `table.insert(g.tags, "todo")`} {
		_, err := resumeWithoutReplay(t, guest+edit, `g:query("x")`, "")
		require.ErrorContains(t, err, "may change a variable outside itself", edit)
	}
	_, err := resumeWithoutReplay(t, guest+`g.note = "todo"`, `g:query("x")`, "")
	require.NoError(t, err)
}

// The failed replay runs up to the lost read. By then, these functions have removed the only path that leads to them.
func TestAFailedReplayDoesNotHideAWrite(t *testing.T) {
	for _, call := range []string{`once(h)`, `require("lib").once(h)`} {
		src := `function once(h) once = type seen = h:query("get x") end
			step("s", function() ` + call + ` end) h:run("die")`
		_, err := killedElsewhere(t, src).process(src)
		require.ErrorContains(t, err, "may change a variable outside itself", call)
	}
}

func TestASkippedStepMayRequireOnlyWhatItsReplayHasLoaded(t *testing.T) {
	const src = `step("s", function() require("lib").add({}, h:query("get x")) end) h:run("die")`
	_, err := killedElsewhere(t, src).process(src)
	require.NoError(t, err)

	_, err = resumeWithoutReplay(t, "", `require("lib")`, "")
	require.ErrorIs(t, err, errDoubt)
}

func TestTheFunctionOfAStepMayBeBuiltIn(t *testing.T) {
	newRecordedRun(t).resumed(`step("s", time.now) h:run("die")`)
}

// Hosts are not observed, so they must have no state.
func TestAHostCannotBeModified(t *testing.T) {
	_, err := newRecordedRun(t).process(`cluster():guests()[1].host.x = 1`)
	require.ErrorContains(t, err, "cannot be set")
}

func TestASkippedStepStillUpdatesItsGuests(t *testing.T) {
	for body, node := range map[string]string{
		`g:migrate("pve2")`:                                "pve2",
		`pcall(g.migrate, g, "pve2")`:                      "pve2",
		`g:migrate("pve2") g:migrate("pve1")`:              "pve1",
		`parallel({g}, function(u) u:migrate("pve2") end)`: "pve2",
		`cluster():guest(g.id):migrate("pve2")`:            "pve1",
	} {
		values, err := resumeWithoutReplay(t, `local g = cluster():guests()[1]`, body, `return g.node, g.host.name`)
		require.NoError(t, err, body)
		require.Equal(t, []lua.Value{node, node}, values, body)
	}
}

func TestABranchThatNeverRanRefusesNoResume(t *testing.T) {
	const script = `local failed, g = {}, cluster():guests()[1]
		step("s", function()
			local own = {}
			own.answer = h:query("get x")
			if own.answer ~= "yes" then table.insert(failed, h.name) total = 1 g:migrate("pve2") end
		end)
		h:run("die") `
	for _, end := range []string{"", `h:run("added later")`} {
		r := killedElsewhere(t, script)
		r.edited = end != ""
		values, err := r.process(script + end + ` return #failed, g.node`)
		require.NoError(t, err)
		require.Equal(t, []lua.Value{0.0, "pve1"}, values)
	}
}

func (r *recordedRun) requireQuestionAbout(src string, steps ...string) {
	r.t.Helper()
	_, err := r.process(src)
	require.ErrorIs(r.t, err, errDoubt, src)
	doubt := resume.Decision{Action: resume.Ask, Reason: resume.MaySetVariable}
	asked := lists.Filter(r.items, func(item resume.Item) bool { return item.Decision == doubt })
	require.Equal(r.t, steps, lists.Map(asked, func(item resume.Item) string { return item.Work }), src)
}

func TestTheObservationOfAStepDoesNotCoverItsEditedCode(t *testing.T) {
	const script = `local t = {}
		local function helper(v) %s end
		local function twin(v) end
		step("s", function() local v = h:query("get x") helper(v) %s end) h:run("die") return t.x or "unset"`
	for _, edited := range []string{fmt.Sprintf(script, "t.x = v", ""), fmt.Sprintf(script, "", "t.x = v")} {
		for choice, want := range map[resume.Choice]string{resume.ChoiceContinue: "unset", resume.ChoiceStartOver: "yes"} {
			r := killedElsewhere(t, fmt.Sprintf(script, "", ""))
			r.edited = true
			r.requireQuestionAbout(edited, "s")
			r.choice = choice
			values, err := r.process(edited)
			require.NoError(t, err, edited)
			require.Equal(t, []lua.Value{want}, values, edited)
		}
	}
}

func TestFromSkipsOnlyAStepThatTheScriptDoesNotNeed(t *testing.T) {
	const skipped, asks, refused = "skipped", "asks", "refused"
	for body, want := range map[string]string{
		``:                               skipped,
		`local own = {} own.x = 1`:       skipped,
		`if n == 1 then t.x = 1 end`:     skipped,
		`print(h:query("get x")) return`: skipped,
		`local own step("inner", function() own = 1 end)`:                     skipped,
		`for word in h:run("show x").stdout:gmatch("%a+") do t[word] = 1 end`: asks,
		`t.x = 1`:                             refused,
		`n = 1`:                               refused,
		`return false`:                        refused,
		`step("inner", function() n = 1 end)`: refused,
	} {
		src := `local t, n = {}, 0 step("a", function() h:run("need ready") ` + body + ` end) step("b", function() h:run("two") end)`
		r := newRecordedRun(t)
		_, err := r.process(src)
		require.ErrorContains(t, err, "not ready")
		r.from = "b"
		if want == asks {
			r.requireQuestionAbout(src, "a")
			r.choice = resume.ChoiceStartOver
		}
		if want != skipped {
			_, err = r.process(src)
			require.ErrorContains(t, err, `"a" cannot be skipped`, body)
			r.choice = resume.ChoiceContinue
		}
		if want != refused {
			_, err = r.process(src)
			require.NoError(t, err, body)
			require.Equal(t, []string{"two"}, r.changes, body)
		}
	}
}

func TestASkippedStepDoesNotGuessWhichTableOfAGuestItHasUpdated(t *testing.T) {
	const twice = `local a, b = cluster():guests()[1], cluster():guests()[1]`
	_, err := resumeWithoutReplay(t, twice, `a:migrate("pve2") print(b.node)`, "")
	require.ErrorContains(t, err, "may change a variable outside itself")
	_, err = resumeWithoutReplay(t, `g = cluster():guests()[1]`, `_G["g" .. ""]:migrate("pve2")`, "")
	require.ErrorContains(t, err, "may change a variable outside itself")
}

func TestARecordWithoutObservationsResumes(t *testing.T) {
	src, err := os.ReadFile("testdata/unobserved/steps.lua")
	require.NoError(t, err)
	text, err := os.ReadFile("testdata/unobserved/record.json")
	require.NoError(t, err)
	oldRun := func(hasFiles bool) *recordedRun {
		var stored struct {
			Journal []replay.Entry
			Files   map[string][]byte
			Steps   map[string]lua.Value
		}
		require.NoError(t, json.Unmarshal(text, &stored))
		r := newRecordedRun(t)
		r.journal, r.steps.kept, r.died, r.killed = stored.Journal, stored.Steps, true, true
		r.flags["x"] = true
		if hasFiles {
			r.files = stored.Files
		}
		return r
	}
	values, err := oldRun(true).process(string(src))
	require.NoError(t, err)
	require.Equal(t, []lua.Value{"yes", "pve2", "yes"}, values)

	for choice, want := range map[resume.Choice][]lua.Value{
		resume.ChoiceContinue: {"yes", "pve2", "nothing"}, resume.ChoiceStartOver: {"yes", "pve2", "yes"},
	} {
		r := oldRun(false)
		r.requireQuestionAbout(string(src), "reads", "moves", "assigns")
		r.choice = choice
		values, err = r.process(string(src))
		require.NoError(t, err, choice)
		require.Equal(t, want, values, choice)
	}
}

func TestTheRefusalNamesTheLineOfTheChange(t *testing.T) {
	_, err := resumeWithoutReplay(t, "", strings.Repeat("\n", 5)+`seen = v`, "")
	require.ErrorContains(t, err, "in line 8 of x.lua")
}

func TestAnObservedStepIsRefundedTheStringsOfItsFreedTables(t *testing.T) {
	_, err := newRecordedRun(t).process(`local big = ("x"):rep(2^20)
		step("s", function() for i = 1, 200 do local t = {big .. i} end end)`)
	require.NoError(t, err)
}

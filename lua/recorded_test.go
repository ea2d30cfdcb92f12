package lua_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAResumedScriptEndsAsAnUninterruptedOne(t *testing.T) {
	for name, src := range map[string]string{
		"a read that a change alters": `local was = h:query("get x") h:run("clear x") h:run("die") h:run("log " .. was)`,
		"changes outside steps":       `h:run("clear x") step("s", function() h:run("set x") end) h:run("die")`,
		"inside an unfinished step":   `step("s", function() if h:query("get x") == "yes" then h:run("clear x") h:run("die") h:run("set x") end end)`,
		"a failure that was caught": `h:run("one") step("s", function() h:run("log " .. tostring(pcall(h.run, h, "need y"))) end)
			h:run("set y") h:run("die")`,
		"an error that was caught": `local ok = pcall(step, "s", function() h:run("one") assert(h:query("get y") == "yes") end)
			h:run("set y") h:run("die") h:run("log " .. tostring(ok))`,
		"a wait that has timed out": `local ok = pcall(wait, function() return h:query("get y") == "yes" end)
			h:run("set y") h:run("die") h:run("log " .. tostring(ok))`,
		"a wait":                 `wait(function() return h:query("get x") == "yes" end) h:run("clear x") h:run("die")`,
		"a read that has failed": `local ok = pcall(h.read, h, "relative") h:run("clear x") h:run("die") h:run("log " .. tostring(ok))`,
		"outer variables": `local n, t = 0, {} local function add(into, v) into[#into + 1] = v end
			for i = 1, 2 do step("s" .. i, function() n = n + i total = n add(t, h:query("get x")) h:run("clear x") print("once") end) end
			h:run("die") h:run("log " .. n .. total .. table.concat(t))`,
		"the clock": `local name = time.now() h:run("set " .. name) step("s", function() end) h:run("die") h:run("clear " .. name)`,
		"a deadline": `local deadline = time.now() + 60 h:run("die")
			while time.now() < deadline do time.sleep(25) h:run("poll") end`,
		"random numbers": `step("s", function() math.random(1e9) end) local name = math.random(1e9)
			parallel({1, 2}, function() math.random() end) h:run("set " .. name) h:run("die") h:run("clear " .. name)`,
	} {
		whole := newRecordedRun(t, "x")
		whole.died = true
		_, err := whole.process(src)
		require.NoError(t, err, name)

		cut := newRecordedRun(t, "x")
		cut.resumed(src)
		assert.Equal(t, whole.changes, cut.changes, name)
		assert.Equal(t, whole.printed, cut.printed, name)
	}
}

func TestACommandIsRecordedBeforeItsChangeIsDone(t *testing.T) {
	r := newRecordedRun(t)
	assert.Equal(t, []lua.Value{"said"}, r.resumed(`return h:run("last").stdout`))
	assert.Equal(t, []string{"last"}, r.changes)
}

func TestAResumeDoesWhatHasFailed(t *testing.T) {
	for src, want := range map[string]string{
		`step("a", function() h:run("one") pcall(h.run, h, "need ready") end) step("b", function() h:run("two") end)`: "one,two,need ready",
		`step("a", function() h:run("stop") pcall(h.run, h, "need ready") h:run("start") end)`:                        "stop,start,stop,need ready,start",
		`h:run("one") assert(h:query("get ready") == "yes") h:run("two")`:                                             "one,two",
		`step("a", function() h:run("up") if h:query("get ready") == "no" then h:run("back") error("bad") end end)`:   "up,back,up",
		`if h:query("get ready") == "no" then h:run("die") end h:run("two")`:                                          "two",
	} {
		r := newRecordedRun(t)
		_, _ = r.process(src) // it may catch its failure
		r.flags["ready"] = true
		_, err := r.process(src)
		require.NoError(t, err, src)
		assert.Equal(t, want, strings.Join(r.changes, ","), src)
		repeats := slices.Contains(r.changes[1:], r.changes[0])
		announced := slices.ContainsFunc(r.items, func(item resume.Item) bool { return item.Action == resume.StartOver })
		assert.Equal(t, repeats, announced, src)
	}
}

func TestAResumeKeepsTheOrderOfParallelItems(t *testing.T) {
	const work = `o = o .. i h:query(7 - 2 * i .. "s") o = o .. i`
	for _, item := range []string{work, `step("s" .. i, function() ` + work + ` end)`} {
		synctest.Test(t, func(t *testing.T) {
			r := newRecordedRun(t)
			r.resumed(`local o = "" parallel({1, 2, 3}, function(i) ` + item + ` end, {limit = 2}) h:run(o) h:run("die") h:run(o)`)
			assert.Equal(t, []string{r.changes[0], "die", r.changes[0]}, r.changes)
		})
	}
}

func TestStoredCalls(t *testing.T) {
	r := newRecordedRun(t)
	r.steps.kept = map[string]lua.Value{"s": nil, "old": map[string]lua.Value{"n": 1.0}}
	require.NoError(t, json.Unmarshal([]byte(`[
		{"kind":"seed","value":"7"},
		{"kind":"change","key":"1bb0bcda3dfca07ea284a5e4ead50bab#1","value":"{\"values\":[{\"id\":1,\"pairs\":[\"stdout\",\"stored\"]}]}","tasks":["x/run"]},
		{"kind":"result","scope":"s","value":"{\"values\":[{\"id\":1,\"items\":[{\"host\":\"pve2\"}],\"pairs\":[101,{\"bytes\":\"/w==\"}]},{\"ref\":1}]}"}
	]`), &r.journal))
	const src = `local out = h:run("work").stdout
		local a, b = step("s", function() end)
		return out, a[1].name, a[101] == "\255", a == b, step("old", function() h:run("again") end).n`
	r.requireQuestionAbout(src, "old")
	r.choice = resume.ChoiceContinue
	values, err := r.process(src)
	require.NoError(t, err)
	assert.Equal(t, []lua.Value{"stored", "pve2", true, true, 1.0}, values)
	assert.Empty(t, r.changes)
}

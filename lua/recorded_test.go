package lua_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// recordedRun is a run of a script over several processes. Its host keeps flags: "set x" and "clear x" change one, "get x"
// reads one, and "need x" is a change that fails without it. "die" ends the first process.
type recordedRun struct {
	t     *testing.T
	steps *memory
	now   time.Time

	mu, writing sync.Mutex
	journal     []replay.Entry
	files       map[string][]byte
	flags       map[string]bool
	changes     []string
	printed     []string
	died        bool
	edited      bool
	attended    bool
	choice      resume.Choice
	// killed says that the last process was killed, and items are the decisions of the last resume.
	killed bool
	items  []resume.Item
	// conf is the content of the only file that scripts write.
	conf string
}

func newRecordedRun(t *testing.T, flags ...string) *recordedRun {
	r := &recordedRun{t: t, steps: &memory{}, now: time.Unix(1000, 0), files: map[string][]byte{}, flags: map[string]bool{}}
	for _, flag := range flags {
		r.flags[flag] = true
	}
	return r
}

func (r *recordedRun) AppendOutputs(key string, data []byte) error {
	r.files[key] = append(r.files[key], data...)
	return nil
}

func (r *recordedRun) LoadOutputs(key string) ([]byte, bool) {
	return r.files[key], r.files[key] != nil
}

func (r *recordedRun) write(_ context.Context, b replay.Batch) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.journal = append(r.journal, b.Entries...)
	return nil
}

func (r *recordedRun) command(ctx context.Context, c lua.Command, kill func()) (lua.Output, error) {
	if pause, err := time.ParseDuration(c.Script); err == nil { // in a synctest bubble
		<-time.After(pause)
		return lua.Output{}, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	verb, flag, _ := strings.Cut(c.Script, " ")
	if verb == "probe" {
		return lua.Output{Exit: map[bool]int{false: 1}[r.flags[flag]]}, nil
	}
	if verb == "login" {
		return lua.Output{Stdout: fmt.Sprintf("password=t0ken9xQ2z x=%t", r.flags["x"])}, nil
	}
	if verb == "secret" {
		return lua.Output{Stdout: fmt.Sprint(password, r.flags["x"])}, nil
	}
	if verb == "date" {
		return lua.Output{Stdout: fmt.Sprint(r.now.Unix())}, nil
	}
	if verb == "status" {
		return lua.Output{Stdout: fmt.Sprintf("x=%t y=%t time=%d", r.flags["x"], r.flags["y"], r.now.Unix())}, nil
	}
	if verb == "get" {
		return lua.Output{Stdout: map[bool]string{true: "yes", false: "no"}[r.flags[flag]]}, nil
	}
	call := replay.CallOf(ctx)
	require.NoError(r.t, call.BeginChange(ctx, true))
	switch {
	case preview.Of(ctx) != nil:
		preview.Skip(ctx, preview.Effect{})
		return lua.Output{}, nil
	case verb == "show":
		r.changes = append(r.changes, c.Script)
		return lua.Output{Stdout: map[bool]string{true: "yes", false: "no"}[r.flags[flag]]}, nil
	case verb == "need" && !r.flags[flag] && !c.Check:
		return lua.Output{Exit: 1}, nil
	case verb == "die" && !r.died:
		r.died = true
		kill()
		return lua.Output{}, ctx.Err()
	case verb == "last" && !r.died: // the process dies before the script has the result
		r.died = true
		r.changes = append(r.changes, c.Script)
		require.NoError(r.t, c.Succeed(ctx, lua.Output{Stdout: "said\n"}))
		kill()
		return lua.Output{}, ctx.Err()
	case verb == "need" && !r.flags[flag]:
		call.Fail()
		return lua.Output{}, errors.New("not ready")
	case verb == "set" || verb == "clear":
		r.flags[flag] = verb == "set"
	}
	r.changes = append(r.changes, c.Script)
	return lua.Output{}, nil
}

// helperFile is the file that the scripts of a recordedRun can require.
type helperFile struct{}

func (helperFile) Source(string) (string, []byte, error) {
	return "lib.lua", []byte(`local M, n = {}, 0
		function M.add(to, v) to[v] = true end
		function M.count() n = n + 1 end
		return M`), nil
}

var errDoubt = errors.New("the resume asks")

// reopenedSteps treats steps as the controller does.
type reopenedSteps struct{ *recordedRun }

func (r reopenedSteps) Begin(ctx context.Context, name string) (lua.Value, bool, error) {
	result, over, err := r.steps.Begin(ctx, name)
	return result, over && !replay.Of(ctx).IsReopened(name), err
}

func (r reopenedSteps) End(ctx context.Context, name string, result lua.Value) error {
	if preview.Of(ctx) != nil {
		return nil
	}
	completed := replay.Batch{Entries: []replay.Entry{{Kind: replay.StepCompleted, Scope: name}}}
	return errors.Join(r.write(ctx, completed), r.steps.End(ctx, name, result))
}

// process runs the script once more, an hour after the last time.
func (r *recordedRun) process(src string) ([]lua.Value, error) {
	ctx, kill := context.WithCancel(r.t.Context())
	defer kill()
	r.now = r.now.Add(time.Hour)
	env, machines := world(func(e *lua.Environment) {
		e.Steps = reopenedSteps{r}
		e.Now = func() time.Time { return r.now }
		e.Sleep = func(ctx context.Context, d time.Duration) error {
			if preview.Of(ctx) == nil {
				r.now = r.now.Add(d)
			}
			return nil
		}
	})
	machines[0].run = func(ctx context.Context, c lua.Command) (lua.Output, error) { return r.command(ctx, c, kill) }
	machines[1].run = machines[0].run // both hosts see the same flags
	machines[0].write = r.writeConf
	cfg := replay.Config{
		Past: slices.Clone(r.journal), Seed: uint64(len(r.journal)), Edited: r.edited, Attended: r.attended, Write: r.write, Files: r,
		Redact: strings.NewReplacer(password, "***").Replace, Warn: func(text string) { r.printed = append(r.printed, text) },
	}
	script := compile(r.t, lua.New(helperFile{}), "x.lua", "local h = host('pve1') "+src)
	trial := func(root *replay.Scope) error {
		_, err := script.Run(root.In((&preview.Tracker{}).In(ctx)), lua.Call{API: lua.Declare(env), Seed: root.Seed()})
		return err
	}
	cfg.Review = replay.ReviewPast(cfg, r.choice, r.killed, trial)
	r.items = cfg.Review.Items
	if cfg.Review.Refusal != nil {
		return nil, cfg.Review.Refusal
	}
	if slices.ContainsFunc(r.items, func(item resume.Item) bool { return item.Action == resume.Ask }) {
		return nil, errDoubt
	}
	root := replay.New(cfg)
	require.NoError(r.t, root.RecordReview(ctx))
	call := lua.Call{API: lua.Declare(env), Seed: root.Seed(), Print: func(line string) { r.printed = append(r.printed, line) }}
	result, err := script.Run(root.In(ctx), call)
	if r.killed = ctx.Err() != nil; !r.killed {
		cfg.Past, cfg.Review = slices.Clone(r.journal), replay.Review{}
		if root.HasBegun() {
			require.NoError(r.t, replay.RecordAnswers(ctx, cfg, trial))
		}
		r.journal = append(r.journal, replay.Entry{Kind: replay.RunFailed})
	}
	return result.Values, err
}

// resumed runs a script that dies, and then resumes it.
func (r *recordedRun) resumed(src string) []lua.Value {
	_, err := r.process(src)
	require.ErrorIs(r.t, err, context.Canceled, src)
	values, err := r.process(src)
	require.NoError(r.t, err, src)
	return values
}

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

func TestTextThatAScriptReadsStaysOutOfTheJournal(t *testing.T) {
	const src = `local text = h:query("get x") h:run("clear x") h:run("die")`
	r := newRecordedRun(t, "x")
	_, err := r.process(src)
	require.Error(t, err)
	journal, err := json.Marshal(r.journal)
	require.NoError(t, err)
	assert.NotContains(t, string(journal), "yes")

	clear(r.files)
	_, err = r.process(src)
	require.ErrorIs(t, err, replay.ErrLost)
	require.ErrorContains(t, err, "x.lua:1")
}

func TestALostAnswerIsReadAgainIfNoChangeCanHaveAlteredIt(t *testing.T) {
	const src = `local text = host("pve2"):facts() h:run("clear x") h:run("die")`
	r := newRecordedRun(t)
	_, err := r.process(src)
	require.ErrorIs(t, err, context.Canceled)
	clear(r.files)
	_, err = r.process(src)
	require.NoError(t, err)
}

func TestCodeThatStartsAgainKeepsSavedValuesAndRepeatsChecks(t *testing.T) {
	const (
		save   = `local was = h:query("get x"); h:run("clear x"); `
		check  = `if h:query("get ready") ~= "yes" then h:run("back") error("bad") end; `
		report = `h:run("log " .. was)`
	)
	for body, want := range map[string]string{
		save + check + report:                    "clear x,log yes",
		`h:run("one"); ` + save + check + report: "one,clear x,log yes",
		save + `local ok = h:query("get ready"); h:run("tidy"); if ok == "no" then error("bad") end; ` + report: "clear x,tidy,log yes",
		`local function ok() return h:query("get ready") == "yes" end; ` + save +
			`if not ok() then h:run("back") error("bad") end; ` + report: "clear x,log yes",
		`local _, v = pcall(h.query, h, "get ready"); if v == "no" then h:run("mail") error("bad") end; h:run("go")`: "go",
		`if h:run("get y", {changes = false}).stdout == "no" then h:run("set y") end; ` + check:                      "",
		`local ok = pcall(function() v = h:query("probe ready") end); h:run("tidy"); assert(ok)`:                     "tidy",
		`assert(h:query("get x") == "yes"); h:run("clear x"); ` + check:                                              "clear x",
		`if h:query("get y") == "no" then h:run("set y") h:run("once") end; ` + check:                                "",
		`if h:query("get x") == "yes" then h:run("clear x") h:run("need ready") h:run("set x") end`:                  "need ready,set x",
	} {
		for _, edited := range []bool{false, true} {
			src := `step("s", function() ` + strings.ReplaceAll(body, "; ", "\n") + ` end)`
			r := newRecordedRun(t, "x")
			_, err := r.process(src)
			require.Error(t, err, src)
			r.flags["ready"] = true
			r.changes = nil
			r.edited = edited
			_, err = r.process(src)
			require.NoError(t, err, src)
			assert.Equal(t, want, strings.Join(r.changes, ","), src)
		}
	}
}

func TestAValueFromBeforeAnUnfinishedCommandIsKept(t *testing.T) {
	const src = `local was = h:query("get x") h:run("die") return was`
	r := newRecordedRun(t, "x")
	_, err := r.process(src)
	require.Error(t, err)
	clear(r.flags)
	values, err := r.process(src)
	require.NoError(t, err)
	assert.Equal(t, []lua.Value{"yes"}, values)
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

func TestStoredCalls(t *testing.T) {
	r := newRecordedRun(t)
	r.steps.kept = map[string]lua.Value{"s": nil, "old": map[string]lua.Value{"n": 1.0}}
	require.NoError(t, json.Unmarshal([]byte(`[
		{"kind":"seed","value":"7"},
		{"kind":"change","key":"1bb0bcda3dfca07ea284a5e4ead50bab#1","value":"{\"values\":[{\"id\":1,\"pairs\":[\"stdout\",\"stored\"]}]}","tasks":["x/run"]},
		{"kind":"result","scope":"s","value":"{\"values\":[{\"id\":1,\"items\":[{\"host\":\"pve2\"}],\"pairs\":[101,{\"bytes\":\"/w==\"}]},{\"ref\":1}]}"}
	]`), &r.journal))
	values, err := r.process(`local out = h:run("work").stdout
		local a, b = step("s", function() end)
		return out, a[1].name, a[101] == "\255", a == b, step("old", function() h:run("again") end).n`)
	require.NoError(t, err)
	assert.Equal(t, []lua.Value{"stored", "pve2", true, true, 1.0}, values)
	assert.Empty(t, r.changes)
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

func TestAFailedCheckIsReadAgainAlthoughItsValueWasLogged(t *testing.T) {
	const src = `h:run("deploy")
		local state = h:query("get ready")
		h:run("log " .. state)
		assert(state == "yes")`
	r := newRecordedRun(t)
	_, err := r.process(src)
	require.Error(t, err)
	r.flags["ready"] = true
	r.choice = resume.ChoiceContinue
	_, err = r.process(src)
	require.NoError(t, err)
	assert.Contains(t, r.changes, "log yes")
}

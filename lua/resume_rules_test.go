package lua_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/stretchr/testify/require"
)

// resumeCase is a script that fails with the flag x set, and is resumed after the flag ready was set too.
type resumeCase struct {
	script, edited string
	// toggled is a flag that somebody changes before the resume. elsewhere resumes on another controller.
	toggled   string
	elsewhere bool
	// unchecked says that the run could not repeat its reads when it stopped, as after a lost connection.
	unchecked bool
	// asks is the reason of the question. continued and startedOver are the changes after each answer.
	asks                   resume.Reason
	continued, startedOver string
}

const restartsRunning = `for flag in h:query("status"):gmatch("(%a)=true") do run("clear " .. flag) run("need ready") run("set " .. flag) end`

var resumeCases = map[string]resumeCase{
	"an own change beside a clock": {script: restartsRunning, continued: "need ready,set x"},
	"an own change beside another person's": {
		script: restartsRunning, toggled: "y", asks: resume.AnswerChanged,
		continued: "need ready,set x,clear y,need ready,set y", startedOver: "clear x,need ready,set x,clear y,need ready,set y",
	},
	"reverted work beside a clock": {
		script: restartsRunning, toggled: "x",
		asks: resume.WorkReverted, continued: "need ready,set x", startedOver: "clear x,need ready,set x",
	},
	"reverted work on another controller": {
		script:  `if h:run("probe y", {changes = false, check = false}).exit ~= 0 then run("set y") end run("need ready")`,
		toggled: "y", elsewhere: true, asks: resume.WorkReverted, continued: "need ready", startedOver: "set y,need ready",
	},
	"a command inserted into finished work": {
		script: `run("stop") run("start") run("need ready")`, edited: `run("stop") run("new") run("start") run("need ready")`,
		asks: resume.MayFollow, continued: "new,need ready", startedOver: "stop,new,start,need ready",
	},
	"a command inserted before the failure": {
		script: `run("stop") run("need ready")`, edited: `run("stop") run("new") run("need ready")`, continued: "new,need ready",
	},
	"the time in a name": {
		script: `local at = h:query("date +%s") run("make " .. at) run("need ready") run("link " .. at)`, continued: "need ready,link 4600",
	},
	"the time in a finished step and in a check": {
		script: `local at = h:query("date +%s") step("s", function() run("set " .. at) end)
			assert(get(at) == "yes") run("need ready") run("link " .. at)`,
		continued: "need ready,link 4600",
	},
	"a check beside the time": {
		script: `local v = h:query("status ; date") run("one") assert(v:find("x=true")) run("need ready") run("wipe")`, toggled: "x",
		asks: resume.AnswerChanged, continued: "error", startedOver: "one,error",
	},
	"a condition beside the time": {
		script: `local v = h:query("status ; date") run("need ready") run(v:find("x=true") and "wipe" or "keep")`, toggled: "x",
		asks: resume.AnswerChanged, continued: "need ready,keep", startedOver: "need ready,keep",
	},
	"a saved value": {script: `local v = get("x") run("clear x") run("need ready") run("log " .. v)`, continued: "need ready,log yes"},
	"an assert that no longer holds": {
		script: `assert(get("x") == "yes") run("one") run("need ready") run("wipe")`, toggled: "x",
		asks: resume.AnswerChanged, continued: "error", startedOver: "error",
	},
	"an assert in a finished step": {
		script: `step("s", function() assert(get("x") == "yes") end) run("need ready") run("wipe")`, toggled: "x",
		asks: resume.AnswerChanged, continued: "error", startedOver: "error",
	},
	"the result of a finished step": {
		script:  `local v = step("s", function() return get("x") end) run("need ready") run("log " .. v)`,
		toggled: "x", continued: "need ready,log yes",
	},
	"a new value for the remaining work": {
		script: `local v = get("x") run("grow " .. v) run("need ready") run("log " .. v)`, toggled: "x",
		asks: resume.AnswerChanged, continued: "need ready,log no", startedOver: "grow no,need ready,log no",
	},
	"a new value for finished work": {script: `run("log " .. get("x")) run("need ready")`, toggled: "x", continued: "need ready"},
	"a new value that is printed":   {script: `print(get("x")) run("one") run("need ready")`, toggled: "x", continued: "need ready"},
	"reverted work": {
		script: `if get("y") == "no" then run("set y") end run("need ready")`, toggled: "y",
		asks: resume.WorkReverted, continued: "need ready", startedOver: "set y,need ready",
	},
	"the failed command was run by hand": {script: `if get("y") == "no" then run("need ready") end run("two")`, toggled: "y", continued: "two"},
	"a cleanup without a step": {
		script: `run("up") if get("ready") == "no" then run("down") error("bad") end`,
		asks:   resume.ChangesAfterFailure, startedOver: "up",
	},
	"a cleanup in another step": {
		script: `step("a", function() run("up") end)
			if not pcall(step, "b", function() assert(get("ready") == "yes") end) then step("c", function() run("down") end) error("bad") end`,
		asks: resume.ChangesAfterFailure, startedOver: "up",
	},
	"a cleanup after a failed step": {
		script: `pcall(step, "a", function() run("stop") run("need ready") end) run("start")`,
		asks:   resume.ChangesAfterFailure, continued: "need ready", startedOver: "stop,need ready,start",
	},
	"a command before a step that cleaned up": {
		script: `run("stop") step("a", function() pcall(run, "need ready") run("start") end)`,
		asks:   resume.MayHavePrepared, continued: "need ready,start", startedOver: "stop,need ready,start",
	},
	"a bad exit status in the middle": {
		script: `try("one") local ok = try("need ready") try("three") assert(ok)`,
		asks:   resume.ChangesAfterFailure, continued: "need ready", startedOver: "one,need ready,three",
	},
	"a bad exit status in a finished step": {
		script:    `local ok = step("a", function() run("one") return try("need ready") end) step("b", function() run("two") end) assert(ok)`,
		continued: "need ready",
	},
	"a bad exit status that is no failure": {script: `if not try("need y") then run("set y") end assert(try("need ready"))`, continued: "need ready"},
	"a bad exit status before one that is no failure": {
		script: `local ok = try("need ready") try("need y") assert(ok)`,
		asks:   resume.ChangesAfterFailure, continued: "need ready", startedOver: "need ready",
	},
	"a bad output before a good one": {
		script:    `local a, b = run("warm y").stdout, host("pve2"):run("warm y").stdout assert(a == "yes" and b == "yes") run("two")`,
		continued: "warm y,two",
	},
	"something that is missing and stays missing": {
		script:    `if h:run("probe y", {changes = false, check = false}).exit == 0 then run("tidy") end run("one") run("need ready")`,
		unchecked: true, continued: "need ready",
	},
	"a lost value that finished work has used": {
		script: `run("log " .. get("x")) run("need ready")`, elsewhere: true, unchecked: true, continued: "need ready",
	},
	"a file that the run has edited": {
		script: `local v = h:read("/conf") h:write("/conf", v .. "+") run("need ready") run("log " .. #v)`, unchecked: true, continued: "need ready,log 0",
	},
	"a check for the work of a finished step": {
		script: `step("s", function() assert(h:query("count") == "1") run("set y") end) run("need ready")`, toggled: "z", continued: "need ready",
	},
	"a reading that a finished step has used and altered": {
		script: `local v step("s", function() v = h:query("count") run("set y") end) run("need ready") run("log " .. v)`, toggled: "z",
		continued: "need ready,log 1",
	},
	"a new value that the run had changed too": {
		script: `local v = h:query("count") run("save " .. v) run("set y") run("need ready") run("log " .. v)`, toggled: "z",
		asks: resume.AnswerChanged, continued: "need ready,log 1", startedOver: "save 3,set y,need ready,log 3",
	},
	"the output of a command": {
		script:    `run("one") local v = get("x") run("clear x") assert(run("show ready").stdout == "yes") run("log " .. v)`,
		continued: "show ready,log yes",
	},
	"a failed check in a step": {script: `run("one") step("s", function() run("grow") assert(get("ready") == "yes") end)`, startedOver: "grow"},
	"a failed check in an inner step": {
		script: `step("a", function() run("one") step("b", function() run("grow") assert(get("ready") == "yes") end) end)`, startedOver: "grow",
	},
	"a failed command in a step": {
		script: `step("s", function() run("grow") get("x") run("need ready") end)`, continued: "need ready", startedOver: "need ready",
	},
	"a comment": {
		script: `run("at " .. time.now()) run("need ready")`, edited: `run("at " .. time.now()) run("need ready") -- comment`,
		continued: "need ready",
	},
	"a corrected command": {script: `run("backup") run("need raedy")`, edited: `run("backup") run("need ready")`, continued: "need ready"},
	"a corrected name":    {script: `run("one") get("x") run("backup") rnu("two")`, edited: `run("one") get("x") run("backup") run("two")`, continued: "two"},
	"an edit of a finished change": {
		script: `run("backup") step("s", function() run("copy v1") end) run("restart") run("need ready")`,
		edited: `run("backup") step("s", function() run("copy v2") end) run("restart") run("need ready")`,
		asks:   resume.EditedCommand, continued: "need ready", startedOver: "backup,copy v2,restart,need ready",
	},
	"an edit between a preparation and its cleanup": {
		script: `run("mount") run("copy v1") run("unmount") run("need ready")`, edited: `run("mount") run("copy v2") run("unmount") run("need ready")`,
		asks: resume.MayHavePrepared, continued: "need ready", startedOver: "mount,copy v2,unmount,need ready",
	},
	"a corrected command in a loop": {
		script: `for _, flag in ipairs({"x", "y"}) do run("stop") run("need " .. flag) run("start") end`,
		edited: `for _, flag in ipairs({"x", "y"}) do run("stop") run("grow " .. flag) run("start") end`,
		asks:   resume.EditedCommand, continued: "grow y,start", startedOver: "stop,grow x,start,stop,grow y,start",
	},
	"a saved value that was used before a failed check": {
		script:    `local v = get("x") run("clear x") run("log " .. v) assert(run("show ready").stdout == "yes")`,
		continued: "show ready",
	},
	"a lost check": {script: `assert(get("x") == "yes") run("one") run("need ready")`, elsewhere: true, continued: "need ready"},
	"a lost value": {
		script: `local v = get("x") run("clear x") run("need ready") if v == "no" then run("log no") end`, elsewhere: true,
		asks: resume.AnswerChanged, continued: "need ready,log no", startedOver: "clear x,need ready,log no",
	},
}

const resumeHelpers = `local function run(c) return h:run(c) end
	local function try(c) return h:run(c, {check = false}).exit == 0 end
	local function get(flag) return h:query("get " .. flag) end
`

func (c resumeCase) check(t *testing.T, choice resume.Choice, want string) {
	t.Helper()
	r := newRecordedRun(t, "x")
	_, _ = r.process(resumeHelpers + c.script) // it may catch its failure
	r.flags["ready"] = true
	r.flags[c.toggled] = !r.flags[c.toggled]
	r.changes = nil
	r.edited = c.edited != ""
	if c.unchecked {
		r.journal = slices.DeleteFunc(r.journal, func(e replay.Entry) bool { return e.Kind == replay.AnswerAtStop })
	}
	if c.elsewhere {
		clear(r.files)
	}
	src := resumeHelpers + cmp.Or(c.edited, c.script)
	if c.asks != "" {
		_, err := r.process(src)
		require.ErrorIs(t, err, errDoubt)
		doubt := resume.Decision{Action: resume.Ask, Reason: c.asks}
		require.True(t, slices.ContainsFunc(r.items, func(item resume.Item) bool { return item.Decision == doubt }), r.items)
	}
	if c.asks != "" || choice == resume.ChoiceStartOver {
		r.choice = choice
	}
	if _, err := r.process(src); err != nil {
		require.NotErrorIs(t, err, errDoubt, r.items)
		r.changes = append(r.changes, "error")
	}
	require.Equal(t, want, strings.Join(r.changes, ","), r.items)
}

func TestTheRulesOfAResume(t *testing.T) {
	for name, c := range resumeCases {
		t.Run(name, func(t *testing.T) {
			c.check(t, resume.ChoiceContinue, c.continued)
			if c.asks != "" || c.startedOver != "" {
				c.check(t, resume.ChoiceStartOver, c.startedOver)
			}
		})
	}
}

func TestThePlanAnnouncesNoRetryThatANewAnswerDrops(t *testing.T) {
	const src = resumeHelpers + `local v = get("x") run("one") run(v == "yes" and "need y" or "two")`
	r := newRecordedRun(t, "x")
	_, err := r.process(src)
	require.ErrorContains(t, err, "not ready")
	r.flags["x"], r.choice = false, resume.ChoiceContinue
	_, err = r.process(src)
	require.NoError(t, err)
	require.Equal(t, []string{"one", "two"}, r.changes)
	require.False(t, slices.ContainsFunc(r.items, func(item resume.Item) bool { return item.Action == resume.Retry }), r.items)
}

func TestAChoiceHoldsForLaterResumesButAnswersNoNewDoubt(t *testing.T) {
	const src = resumeHelpers + `local v = get("x") .. get("y") run("one") run("need ready") run("log " .. v)`
	r := newRecordedRun(t)
	resumeWith := func(flag string, choice resume.Choice) error {
		r.flags[flag] = true
		r.choice = choice
		_, err := r.process(src)
		return err
	}
	require.ErrorContains(t, resumeWith("", ""), "not ready")
	require.ErrorContains(t, resumeWith("x", resume.ChoiceContinue), "not ready")
	require.ErrorContains(t, resumeWith("", ""), "not ready")
	require.ErrorIs(t, resumeWith("y", ""), errDoubt)
	require.NoError(t, resumeWith("ready", resume.ChoiceContinue))
	require.Equal(t, []string{"one", "need ready", "log yesyes"}, r.changes)
}

func TestACheckThatRecoversBeforeTheStopPasses(t *testing.T) {
	const src = resumeHelpers + `step("s", function() run("up") if get("ready") == "no" then run("set ready") error("bad") end end)`
	r := newRecordedRun(t)
	_, err := r.process(src)
	require.Error(t, err)
	_, err = r.process(src)
	require.NoError(t, err)
}

func TestContinueKeepsASavedValueWithoutAnAnswerFromTheStop(t *testing.T) {
	for use, want := range map[string]string{`run("log " .. v)`: "log yes", `assert(v == "yes") run("wipe")`: "need ready"} {
		src := resumeHelpers + `local v = get("x") run("clear x") run("need ready") ` + use
		r := newRecordedRun(t, "x")
		_, _ = r.process(src)
		r.journal = slices.DeleteFunc(r.journal, func(e replay.Entry) bool { return e.Kind == replay.AnswerAtStop })
		r.flags["ready"] = true
		_, err := r.process(src)
		require.ErrorIs(t, err, errDoubt)
		r.choice = resume.ChoiceContinue
		_, _ = r.process(src)
		require.Equal(t, want, r.changes[len(r.changes)-1])
	}
}

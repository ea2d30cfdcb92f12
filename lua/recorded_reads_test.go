package lua_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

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

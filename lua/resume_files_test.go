package lua_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func (r *recordedRun) writeConf(ctx context.Context, f lua.File) error {
	call := replay.CallOf(ctx)
	if r.conf == f.Content.Reveal() && (call.IsProbe() || preview.Of(ctx) == nil) {
		return nil
	}
	if preview.Of(ctx) == nil {
		r.conf = f.Content.Reveal()
	}
	return call.BeginChange(ctx, false)
}

func TestAStepThatStartsOverAsksAboutARepairedFile(t *testing.T) {
	for _, content := range []string{`"yes"`, `h:run("show x").stdout`} {
		src := `step("s", function() h:write("/conf", ` + content + `)
			if not pcall(h.run, h, "need ready") then h:run("tidy") error("failed") end end)`
		for choice, want := range map[resume.Choice]string{resume.ChoiceContinue: "repaired", resume.ChoiceStartOver: "yes"} {
			r := newRecordedRun(t, "x")
			for range 2 {
				_, err := r.process(src)
				require.ErrorContains(t, err, "failed")
			}
			r.conf = "repaired"
			_, err := r.process(src)
			require.ErrorIs(t, err, errDoubt)

			r.choice = choice
			r.flags["x"] = choice == resume.ChoiceStartOver // a kept file also stays if its content would differ
			_, err = r.process(src)
			require.ErrorContains(t, err, "failed")
			r.choice = ""
			r.flags["ready"] = true
			_, err = r.process(src)
			require.NoError(t, err)
			assert.Equal(t, want, r.conf)
		}
	}
}

func TestAKeptFileWithNewContentSurvivesAnAddedCall(t *testing.T) {
	const src = `step("s", function() h:write("/conf", h:run("show x").stdout)
		if not pcall(h.run, h, "need ready") then h:run("tidy") error("failed") end end)`
	r := newRecordedRun(t, "x")
	r.choice = resume.ChoiceContinue
	for range 2 {
		_, err := r.process(src)
		require.ErrorContains(t, err, "failed")
		r.conf = "repaired"
		r.flags["x"] = false
	}
	r.edited = true
	r.flags["ready"] = true
	_, err := r.process(`h:run("prepare") ` + src)
	require.NoError(t, err)
	assert.Equal(t, "repaired", r.conf)
}

func TestEditsAfterAKeptWriteGotNewContent(t *testing.T) {
	const src = `step("s", function() h:write("/conf", h:run("show x").stdout)
		if not pcall(h.run, h, "need ready") then h:run("tidy") error("failed") end end)`
	added := `h:run("prepare") ` + src
	edited := strings.Replace(src, ".stdout", `.stdout and "v2"`, 1)
	for name, tc := range map[string]struct {
		src, want  string
		oldJournal bool
		choice     resume.Choice
		err        error
	}{
		"added call":              {src: added, want: "repaired"},
		"edited write":            {src: edited, want: "repaired", err: errDoubt},
		"edited write keeps":      {src: edited, choice: resume.ChoiceContinue, want: "repaired"},
		"edited write overwrites": {src: edited, choice: resume.ChoiceStartOver, want: "v2"},
		"old journal asks":        {src: added, oldJournal: true, want: "repaired", err: errDoubt},
		"old journal keeps":       {src: added, oldJournal: true, choice: resume.ChoiceContinue, want: "repaired"},
		"old journal overwrites":  {src: edited, oldJournal: true, choice: resume.ChoiceStartOver, want: "v2"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecordedRun(t, "x")
			r.choice = resume.ChoiceContinue
			for range 2 {
				_, err := r.process(src)
				require.ErrorContains(t, err, "failed")
				r.conf = "repaired"
				r.flags["x"] = false
			}
			if tc.oldJournal {
				r.journal = slices.DeleteFunc(r.journal, func(e replay.Entry) bool { return e.SkippedKey != "" })
			}
			r.edited = true
			r.flags["ready"] = true
			r.choice = tc.choice
			_, err := r.process(tc.src)
			require.ErrorIs(t, err, tc.err)
			assert.Equal(t, tc.want, r.conf)
		})
	}
}

func TestAnEditAsksAboutAFileThatWasKept(t *testing.T) {
	const src = `h:write("/conf", "v1") h:run("need ready")`
	r := newRecordedRun(t)
	r.choice = resume.ChoiceContinue
	for range 2 {
		_, err := r.process(src)
		require.ErrorContains(t, err, "not ready")
		r.conf = "repaired"
	}
	r.edited = true
	r.flags["ready"] = true
	r.choice = ""
	_, err := r.process(strings.Replace(src, "v1", "v2", 1))
	require.ErrorIs(t, err, errDoubt)
	r.choice = resume.ChoiceStartOver
	_, err = r.process(strings.Replace(src, "v1", "v2", 1))
	require.NoError(t, err)
	assert.Equal(t, "v2", r.conf)
}

func TestACrashReplayAsksBeforeItOverwritesAFile(t *testing.T) {
	const src = `h:run("show x") h:write("/conf", "v1") host("pve2"):run("die")`
	for conf, want := range map[string]error{"v1": nil, "repaired": errDoubt} {
		r := killedElsewhere(t, src)
		first := slices.IndexFunc(r.journal, func(e replay.Entry) bool { return e.Kind == replay.ChangeDone })
		r.journal[first].Value = "" // as for a secret output, so the later changes are repeated
		r.conf = conf
		_, err := r.process(src)
		require.ErrorIs(t, err, want)
		assert.Equal(t, conf, r.conf)
	}
}

func TestStoredEntriesOfAReview(t *testing.T) {
	r := killedElsewhere(t, `h:write("/conf", "v1") h:run("die")`)
	r.addStoredEntry(replay.ChangeDone, `{"kind":"redo"}`)
	r.addStoredEntry(replay.ChangeDone, `{"kind":"kept","value":"0d70377d53f7c195fb49acb263fabd31#1"}`)
	r.conf = "repaired"
	_, err := r.process(`h:write("/conf", "v1") h:run("die")`)
	require.NoError(t, err)
	assert.Equal(t, "repaired", r.conf)

	const src = `local was = h:query("login") h:run("clear x") h:run("die") h:run("log " .. was)`
	for stored, asks := range map[string]bool{
		`{"kind":"at_stop"}`:                                    true,
		`{"kind":"at_stop","altered":true}`:                     false,
		`{"kind":"at_stop","altered":true,"checksum":"51dfd8"}`: true,
	} {
		r = killedElsewhere(t, src)
		r.attended = true
		r.addStoredEntry(replay.Read, stored)
		_, err = r.process(src)
		require.Error(t, err)
		assert.Equal(t, asks, errors.Is(err, errDoubt), stored)
	}
}

// addStoredEntry adds an entry about the first call of a kind to the journal.
func (r *recordedRun) addStoredEntry(about replay.Kind, stored string) {
	call := r.journal[slices.IndexFunc(r.journal, func(e replay.Entry) bool { return e.Kind == about })]
	e := replay.Entry{Key: call.Key}
	require.NoError(r.t, json.Unmarshal([]byte(stored), &e))
	r.journal = append(r.journal, e)
}

func TestAKeptFileSurvivesAnEditThatHidesItsWriteFromTheDryRun(t *testing.T) {
	const write, rest = ` h:write("/conf", "yes") `, ` h:run("need ready")`
	for _, edited := range []string{
		`if h:run("show x").stdout == "yes" then` + write + `end`,
		`assert(h:run("show x").stdout == "yes")` + write,
		`h:write("/conf", h:run("show x").stdout)`,
	} {
		r := newRecordedRun(t, "x")
		r.choice = resume.ChoiceContinue
		for range 2 {
			_, err := r.process(write + rest)
			require.ErrorContains(t, err, "not ready")
			r.conf = "repaired"
		}
		r.edited = true
		r.choice = ""
		r.flags["ready"] = true
		_, err := r.process(edited + rest)
		if errors.Is(err, errDoubt) {
			r.choice = resume.ChoiceContinue
			_, err = r.process(edited + rest)
		}
		require.NoError(t, err, edited)
		assert.Equal(t, "repaired", r.conf, edited)
	}
}

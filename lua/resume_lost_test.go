package lua_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// killedElsewhere runs a script until it dies, and removes what only its controller has stored.
func killedElsewhere(t *testing.T, src string) *recordedRun {
	t.Helper()
	r := newRecordedRun(t, "x")
	_, err := r.process(src)
	require.ErrorIs(t, err, context.Canceled)
	clear(r.files)
	r.changes = nil
	return r
}

const readThroughOtherHost = `local was = host("pve2"):query("get x") h:run("clear x") h:run("die") h:run("log " .. was)`

func TestATakeoverRefusesAnAnswerThatTheRunHasAltered(t *testing.T) {
	const twoConditions = `assert(was:find("x=")) h:run("clear x") h:run("die") if was:find("x=true") then h:run("set x") end`
	for _, src := range []string{
		readThroughOtherHost,
		`local was = host("pve2"):read("/etc/ceph/ceph.conf") h:run("clear x") h:run("die") h:run("log " .. was)`,
		`local was = h:query("status") ` + twoConditions,
		`local was = h:query("login") ` + twoConditions,
	} {
		r := killedElsewhere(t, src)
		_, err := r.process(src)
		require.ErrorIs(t, err, replay.ErrLost, src)
		assert.Empty(t, r.changes, src)
	}
}

func TestTwoTakeoversRecogniseAnUnchangedAnswer(t *testing.T) {
	const src = `local a, b = host("pve2"):query("get x"), h:query("get z") h:run("set y") h:run("die") h:run("log " .. a .. b)`
	r := killedElsewhere(t, src)
	r.died = false
	_, err := r.process(src)
	require.ErrorIs(t, err, context.Canceled)
	clear(r.files)
	_, err = r.process(src)
	require.NoError(t, err)
	assert.Equal(t, []string{"die", "log yesno"}, r.changes)
}

func TestAPersonDecidesOnALostAnswerAfterAKill(t *testing.T) {
	const condition = `local was = host("pve2"):query("get x") h:run("clear x") h:run("die") if was == "no" then h:run("log no") end`
	for choice, want := range map[resume.Choice]string{resume.ChoiceContinue: "die,log no", resume.ChoiceStartOver: "clear x,die,log no"} {
		for _, src := range []string{condition, `for i = 1, 2 do h:query("get x") end ` + condition} {
			r := killedElsewhere(t, src)
			r.attended = true
			_, err := r.process(src)
			require.ErrorIs(t, err, errDoubt)
			r.choice = choice
			_, err = r.process(src)
			require.NoError(t, err)
			if choice == resume.ChoiceStartOver && src == condition {
				assert.Equal(t, []string{"die", "log no"}, r.changes, "only the work on the read's host starts over")
				continue
			}
			assert.Equal(t, want, strings.Join(r.changes, ","))
		}
	}
}

func TestAnAnswerThatLooksSecretHasNoChecksum(t *testing.T) {
	r := killedElsewhere(t, `h:query("login") h:run("set y") h:run("die")`)
	assert.False(t, slices.ContainsFunc(r.journal, func(e replay.Entry) bool { return e.Checksum != "" }))
}

func TestStoredChecksums(t *testing.T) {
	const src = `local was = h:query("get x") h:run("set y") h:run("die") h:run("log " .. was)`
	for stored, want := range map[string]error{`{"kind":"read","checksum":"51dfd8"}`: nil, `{"kind":"read"}`: replay.ErrLost} {
		r := killedElsewhere(t, src)
		read := &r.journal[slices.IndexFunc(r.journal, func(e replay.Entry) bool { return e.Kind == replay.Read })]
		read.Checksum = ""
		require.NoError(t, json.Unmarshal([]byte(stored), read))
		_, err := r.process(src)
		require.ErrorIs(t, err, want)
	}
}

func TestNoChoicePassesOnAnOverwrittenAnswer(t *testing.T) {
	for _, c := range []struct {
		read, stop string
		elsewhere  bool
	}{
		{"get x", "die", true}, {"get x", "need ready", true},
		{"secret", "die", false}, {"secret", "need ready", false},
		{"secret", "need ready", true}, {"login", "need ready", true},
	} {
		src := fmt.Sprintf(`local was = h:query(%q) h:run("clear x") h:run(%q) h:run("log " .. was)`, c.read, c.stop)
		r := newRecordedRun(t, "x")
		_, err := r.process(src)
		require.Error(t, err)
		assert.NotContains(t, fmt.Sprintf("%v %s", r.journal, r.files), password)
		if c.elsewhere {
			clear(r.files)
		}
		r.attended = true
		r.flags["ready"] = true
		for _, r.choice = range []resume.Choice{"", resume.ChoiceStartOver, resume.ChoiceContinue} {
			_, err = r.process(src)
			require.ErrorAs(t, err, new(*replay.OverwrittenError), c)
		}
		if hasChecksum := !c.elsewhere || c.read == "get x"; hasChecksum {
			r.flags["x"] = true
			_, err = r.process(src)
			require.NoError(t, err, c)
		}
	}
}

func TestAnUnchangedSecretCausesNoQuestion(t *testing.T) {
	const src = `local was = h:query("secret") h:run("set y") h:run("need ready") h:run("log " .. was)`
	r := newRecordedRun(t)
	_, err := r.process(src)
	require.Error(t, err)
	assert.False(t, slices.ContainsFunc(r.journal, func(e replay.Entry) bool { return e.Checksum != "" }))
	r.flags["ready"] = true
	_, err = r.process(src)
	require.NoError(t, err)
}

func TestWithoutAChecksumOnlyTheWholeAnswerConfirmsItself(t *testing.T) {
	for start, want := range map[string]error{
		`local was = h:query("login") h:run("log " .. was)`:         nil,
		`local was = h:query("login") h:run("log " .. was:sub(-4))`: replay.ErrLost,
		`local was = h:facts() h:run("log " .. was.hostname)`:       replay.ErrLost,
	} {
		src := start + ` h:run("die")`
		r := killedElsewhere(t, src)
		for i := range r.journal {
			r.journal[i].Checksum = ""
		}
		_, err := r.process(src)
		require.ErrorIs(t, err, want, src)
	}
}

func TestAcceptingRevertedWorkStoresNoSecret(t *testing.T) {
	const src = `if h:query("leak"):find("y=false") then h:run("set y") end h:run("need ready")`
	r := newRecordedRun(t)
	_, err := r.process(src)
	require.Error(t, err)
	r.flags = map[string]bool{"ready": true}
	r.choice = resume.ChoiceContinue
	_, err = r.process(src)
	require.NoError(t, err)
	assert.NotContains(t, fmt.Sprintf("%v %s", r.journal, r.files), password)
}

func TestASecretInTheKeyOfAnAnswerIsNotStored(t *testing.T) {
	r := newRecordedRun(t)
	// This API answers with its parameters. The byte 255 causes the key to be encoded, which hides the secret.
	_, err := r.process(`cluster():api("/x", {["\255` + password + `"] = 1}) h:run("set y") h:run("need ready")`)
	require.ErrorContains(t, err, "not ready")
	assert.NotContains(t, fmt.Sprintf("%v %s", r.journal, r.files), base64.StdEncoding.EncodeToString([]byte("\xff"+password)))
}

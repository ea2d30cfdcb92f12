package replay

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// journalWithCommand has an undo, the unfinished call "a" with one successful command, and the entry in later.
func journalWithCommand(t *testing.T, later string) (entries []Entry) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(`[{"kind":"undo","key":"u"},{"kind":"begun","key":"a"},
		{"kind":"command","key":"a X","value":"out","command":{"task":"grow","host":"h","arguments":"12","from_file":true}},`+later+`]`), &entries))
	return entries
}

func TestStoredCommands(t *testing.T) {
	for _, c := range []struct {
		later  string
		edited bool
		want   resume.Action
	}{
		{later: `{"kind":"ended"}`, want: resume.Skip},
		{later: `{"kind":"begun","key":"a"}`, want: resume.Skip},
		{later: `{"kind":"ended"}`, edited: true, want: resume.Ask},
		{later: `{"kind":"reverted","key":"u"}`, want: resume.StartOver},
		{later: `{"kind":"reverted","key":"u","value":"always"}`, want: resume.Ask},
		{later: `{"kind":"command_dropped","key":"a X"}`},
		{later: `{"kind":"change","key":"a"}`},
	} {
		r := newReviewer(Config{Past: journalWithCommand(t, c.later), SiteEdited: c.edited}, nil)
		r.predictedResume = &dryRun{reached: map[address]*dryRunCall{{key: "a"}: {}}}
		commandReview{r}.reviewCommands()
		var action resume.Action
		for _, item := range r.recordedCalls[0].commandItems {
			action = item.Action
		}
		assert.Equal(t, c.want, action, c.later)
	}
}

func TestAFinishedCommandStandsForOnlyOneCall(t *testing.T) {
	s := New(Config{Redact: strings.Clone, Past: journalWithCommand(t, `{"kind":"ended"}`), Review: Review{abandoned: []address{{key: "a"}}}})
	claim := func(c *Call) string {
		_, outputs := c.ClaimCommand(t.Context(), "grow", func(Command, bool) bool { return true })
		return outputs
	}
	first, second := s.NewCall(nil), s.NewCall(nil)
	assert.Equal(t, []string{"out", "", "out"}, []string{claim(first), claim(second), claim(first)})
}

func TestStoredFollowUpNotes(t *testing.T) {
	const noted = `{"kind":"follow_ups","key":"a notes","value":"[{\"token\":\"T\",\"step\":\"conf\"}]"}`
	notesAfter := func(later string) []followup.Note {
		call := Call{scope: New(Config{Past: journalWithCommand(t, later)}), key: "a"}
		return call.FollowUpNotes()
	}
	assert.Equal(t, []followup.Note{{Token: "T", Step: "conf"}}, notesAfter(noted))
	assert.Empty(t, notesAfter(noted+`,{"kind":"follow_ups","key":"a notes"}`), "some notes are lost")
	assert.Empty(t, notesAfter(noted+`,{"kind":"change","key":"a"}`), "the call has finished")
}

func TestACleanupAfterAFinishedCommand(t *testing.T) {
	for step, want := range map[string]resume.Action{"": resume.Ask, "backup": resume.StartOver} {
		past := journalWithCommand(t, `{"kind":"step"},{"kind":"failure","key":"a"},{"kind":"change","key":"cleanup"}`)
		for i := range past {
			past[i].Scope = step
		}
		r := newReviewer(Config{Past: past}, nil)
		r.predictedResume = &dryRun{reached: map[address]*dryRunCall{{step, "a"}: {}}}
		failure := r.recordedCalls[0]
		cleanupReview{r}.reviewCleanups(failure, r.predictedResume)
		commandReview{r}.reviewCommands()
		assert.Equal(t, want, failure.commandItems[0].Action, step)
	}
}

func TestRepeatedEarlierWorkPutsACommandOnItsHostInDoubt(t *testing.T) {
	for host, want := range map[Subject]resume.Action{"host/h": resume.Ask, "host/other": resume.Skip} {
		past := append([]Entry{{Kind: ChangeDone, Key: "stop", On: host}}, journalWithCommand(t, `{"kind":"ended"}`)...)
		r := newReviewer(Config{Past: past}, nil)
		r.predictedResume = &dryRun{reached: map[address]*dryRunCall{{key: "a"}: {}}}
		r.recordedCalls[0].startOverArranged = true
		commandReview{r}.reviewCommands()
		assert.Equal(t, want, r.recordedCalls[1].commandItems[0].Action, host)
	}
}

// A takeover has nobody to ask, so the controller refuses it.
func TestACommandStaysInDoubtAfterACrash(t *testing.T) {
	for command, reason := range map[string]resume.Reason{
		`"value":"out","command":{"task":"mount","may_be_needed":true}`: resume.MayHavePrepared,
		`"value":"out","command":{"task":"book/a","in_runbook":true}`:   resume.MayHavePrepared,
		`"command":{"task":"secret"}`:                                   resume.OutputLost,
	} {
		cfg := Config{Redact: strings.Clone, Past: journalWithCommand(t, `{"kind":"command","key":"a Y",`+command+`}`)}
		review := ReviewPast(cfg, "", true, func(s *Scope) error {
			s.dryRun.reached[address{key: "a"}] = &dryRunCall{}
			return nil
		})
		assert.Equal(t, resume.Skip, review.Items[0].Action)
		assert.Equal(t, resume.Decision{Action: resume.Ask, Reason: reason}, review.Items[1].Decision)
	}
}

package replay

import (
	"encoding/json"
	"strings"
	"testing"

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
		r.reviewCommands()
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

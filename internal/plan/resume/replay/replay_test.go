package replay

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// entriesOf reads "kind scope key value" for each entry, with "-" for an empty text. A Begun has its value as its task.
func entriesOf(text string) (entries []Entry) {
	for line := range strings.SplitSeq(text, ",") {
		w := append(strings.Fields(line), "", "", "")
		for i := range w {
			w[i] = strings.TrimPrefix(w[i], "-")
		}
		entries = append(entries, Entry{Kind: Kind(w[0]), Scope: w[1], Key: w[2], Value: w[3], Tasks: []string{w[3]}})
	}
	return entries
}

func TestWhichCallsAndStepsAResumeRepeats(t *testing.T) {
	for journal, want := range map[string]string{
		"change - a, change s b": "",
		"change - a, change s b, change s/#1 c, restart s, change s d, ended, begun - z":                             "b c d",
		"change - a, restart -, step s 1, change s b, change /#1 c, ended, begun - z":                                "a c",
		"restart s, change s a, failure s b":                                                                         "",
		"failure - a, ended, failure - b":                                                                            "a",
		"restart s, change s a, ended, begun s b, change s b":                                                        "a",
		"change - a, undo - u, begun - b, change - b, reverted - u":                                                  "b",
		"change - a, undo - u, change - b, dropped - u, reverted - u":                                                "",
		"undo - u, change - a":                                                                                       "",
		"begun - a x/drain, registered - d x/drain, change - a":                                                      "a",
		"begun - a x/drain, registered - d x/drain, change - a, dropped - d":                                         "",
		"step s 1, begun s a x/s/drain, registered - d x/s/drain, change s a, completed s, change - b, reverted - d": "a b s",
		"step s 1, begun s a x/s/up, registered - d x/s/up/hook, reverted - d, change s a, completed s":              "",
		"undo - u, step s1 1, begun s1 a, step s2 1, begun s2 b, step w 2, begun w c, reverted - u":                  "a b c s1 s2 w",
		"change - a, restart -, ended, settled, begun - b":                                                           "",
		"step s 1, change s a, change s b, completed s, redo s a":                                                    "a s",
		"undo - u, begun - a, step s 1, begun s b, reverted - u":                                                     "a b s",
		"undo - u, begun - a, step s 1, begun s b, reverted - u always":                                              "a b",
	} {
		p := readPast(entriesOf(journal))
		again := slices.Collect(maps.Keys(p.reopened))
		for at, c := range p.calls {
			if c.invalidated {
				again = append(again, at.key)
			}
		}
		slices.Sort(again)
		assert.Equal(t, want, strings.Join(again, " "), journal)
	}
}

func TestARunGetsTheReadingsOfItsPlanThatAChangeFollows(t *testing.T) {
	read := func(s *Scope, place string, actual float64) float64 {
		seconds, ok := s.ReadClock(place, actual, false)
		require.True(t, ok)
		return seconds
	}
	plan := New(Config{Redact: strings.Clone})
	read(plan, "name", 100)
	require.NoError(t, plan.NewCall([]string{"snapshot"}).BeginChange(t.Context(), false))
	read(plan, "report", 100)

	run := New(Config{Redact: strings.Clone, Planned: plan.Readings()})
	assert.InDelta(t, 100, read(run, "name", 5000), 0)
	assert.InDelta(t, 130, read(run, "report", 5030), 0, "the clock goes on from the plan")
	assert.InDelta(t, 5040, read(run.BeginStep("s"), "name", 5040), 0)
	assert.InDelta(t, 5050, read(run, "report", 5050), 0, "a step ends the lag")
}

func TestAnIncompletePlanKeepsItsReadingsExceptThoseOfAPollingLoop(t *testing.T) {
	for commands, want := range map[string]int{"a b c d e": 5, "poll poll poll poll poll": 2} {
		plan := New(Config{Redact: strings.Clone})
		for command := range strings.FieldsSeq(commands) {
			plan.ReadClock("line", 100, true)
			require.NoError(t, plan.NewCall([]string{command}).BeginChange(t.Context(), true))
		}
		assert.Len(t, plan.Readings(), want, commands)
	}
}

func TestWhichChangesAlterARead(t *testing.T) {
	for pair, want := range map[[2]Subject]bool{
		{"host/a", "host/a/f"}: true, {"host/a/f", "host/a"}: true, {"host/a", "guest/1"}: true, {Server, Anything}: true,
		{"host/a/g", "host/a/f"}: false, {"host/a", "host/ab"}: false, {"guest/1", "guest/10"}: false, {Notification, Anything}: false,
	} {
		assert.Equal(t, want, pair[0].mayAlter(pair[1]), pair)
	}
}

func TestStoredSubjectsAndTurns(t *testing.T) {
	var entries []Entry
	require.NoError(t, json.Unmarshal([]byte(`[{"kind":"turns","value":"aa bb"},
		{"kind":"read","key":"r","on":"guest/1","role":"guard","calls":2},{"kind":"begun","key":"c","on":"host/a"}]`), &entries))
	p := readPast(entries)
	assert.Equal(t, map[string]int{"aa": 0, "bb": 1}, p.turnPositions)
	assert.True(t, p.mustPreserveAnswer(p.calls[address{"", "r"}]))
}

func TestACallWhoseResultIsLostIsMadeAgainWithTheCallsAfterIt(t *testing.T) {
	var journal []Entry
	first := New(Config{Redact: strings.Clone, Write: func(_ context.Context, b Batch) error {
		journal = append(journal, b.Entries...)
		return nil
	}})
	for _, name := range []string{"before", "request", "after"} {
		call := first.NewCall([]string{name})
		require.NoError(t, call.BeginChange(t.Context(), true))
		require.NoError(t, call.End(t.Context(), Outcome{Value: name, Confidential: name == "request"}))
	}
	resume := New(Config{Redact: strings.Clone, Past: journal})
	var replayed []string
	for _, name := range []string{"before", "request", "after"} {
		call := resume.NewCall([]string{name})
		assert.True(t, call.ChangedBefore())
		value, err := call.Replay(func() string { return "line" })
		require.NoError(t, err)
		replayed = append(replayed, value)
	}
	assert.Equal(t, []string{"before", "", ""}, replayed)
}

func TestADigestHasNoTraceOfASecret(t *testing.T) {
	s := New(Config{Redact: strings.NewReplacer("old", "***", "new", "***").Replace})
	assert.Equal(t, s.NewCall([]string{"id=7 old"}).Digest, s.NewCall([]string{"id=7 new"}).Digest)
	assert.NotEqual(t, s.NewCall([]string{"id=7 old"}).Digest, s.NewCall([]string{"id=8 old"}).Digest)
	assert.NotEqual(t, s.NewCall([]string{"a", "b"}).Digest, s.NewCall([]string{"ab"}).Digest)
}

func TestAnUndoBelongsToTheCallOfItsTask(t *testing.T) {
	for _, path := range []string{"job/drain_all", "job/drain_all-2", "job/drain_all-2/first"} {
		p := readPast([]Entry{
			{Kind: ChangeBegun, Key: "own", Tasks: []string{"job/drain_all"}},
			{Kind: ChangeBegun, Key: "parallel", Tasks: []string{"job/drain"}},
			{Kind: TaskUndoAdded, Key: "undo", Value: path},
		})
		assert.True(t, p.calls[address{key: "own"}].invalidated, path)
		assert.False(t, p.calls[address{key: "parallel"}].invalidated, path)
	}
}

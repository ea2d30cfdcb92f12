package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/require"
)

func TestADoubtNeedsAnExplicitChoice(t *testing.T) {
	question := &resume.DoubtError{Answers: []resume.Answer{{Choice: resume.ChoiceContinue, Refusal: "a check fails"}, {Choice: resume.ChoiceStartOver}}}
	for typed, want := range map[string]resume.Choice{"c\n": "", "start over\n": resume.ChoiceStartOver, "y\ns\n": resume.ChoiceStartOver, "\n": "", "y\n": ""} {
		a := &app{Streams: Streams{In: iotest.OneByteReader(strings.NewReader(typed)), InTerminal: true, Err: io.Discard}}
		got, err := prompter{app: a}.ChooseOnDoubt(t.Context(), question)
		require.Equal(t, want, got, "typed %q", typed)
		require.Equal(t, want == "", exitCode(err) == exitRefused)
	}
}

func TestReferenceOfResumeIsCurrent(t *testing.T) {
	const path, start, end = "../docs/reference/events.md", "<!-- rules -->\n", "<!-- end -->\n"
	table := "| situation of a task or call | action | `reason` in JSON |\n|---|---|---|\n"
	for _, rule := range resume.Rules {
		table += fmt.Sprintf("| %s | %s | `%s` |\n", rule.When, strings.ReplaceAll(string(rule.Action), "_", " "), rule.Reason)
	}
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	before, rest, _ := strings.Cut(string(page), start)
	have, after, found := strings.Cut(rest, end)
	require.True(t, found)
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(before+start+table+end+after), 0o644))
		return
	}
	require.Equal(t, table, have, "docs/reference/events.md is stale: make generate")
}

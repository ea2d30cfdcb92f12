package engine

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

func TestAResultIsNeededUntilItsUsersHaveFinished(t *testing.T) {
	events := map[string]progress.Entry{
		"read":    {Kind: progress.Completed, Step: "read"},
		"ignored": {Kind: progress.Failed, Step: "read", Handled: true},
		"failed":  {Kind: progress.Failed, Step: "read"},
		"stop":    {Kind: progress.Began, Step: "stop"},
		"start":   {Kind: progress.Completed, Step: "start"},
		"skipped": {Kind: progress.Skipped, Step: "start"},
	}
	for journal, want := range map[string]bool{
		"stop read":                 false,
		"failed stop":               false,
		"read stop start":           false,
		"read stop":                 true,
		"ignored stop":              true,
		"read stop skipped":         true,
		"read stop read":            true,
		"read stop start read stop": true,
	} {
		var entries []progress.Entry
		for name := range strings.FieldsSeq(journal) {
			entries = append(entries, events[name])
		}
		assert.Equal(t, want, isStillNeeded(entries, progress.Key{Step: "read"}, []progress.Key{{Step: "start"}}), journal)
	}
}

func TestAnUnansweredDoubtStopsACall(t *testing.T) {
	for _, choice := range []resume.Choice{resume.NoChoice, resume.ChoiceContinue, resume.ChoiceStartOver} {
		review := callReview{items: []resume.Item{{Decision: resume.Decision{Action: choice.Action()}}}}
		assert.Equal(t, choice == resume.NoChoice, review.unansweredDoubt() != nil, choice)
	}
}

func TestStoredFirstResult(t *testing.T) {
	var first firstResult
	require.NoError(t, json.Unmarshal([]byte(`{"digest":"failed","reusable":true,"failed":true,"outputs":{"value":"x","type":"string"}}`), &first))
	assert.Equal(t, firstResult{Digest: "failed", Reusable: true, Failed: true, Outputs: first.Outputs}, first)
	assert.Equal(t, cty.StringVal("x"), first.result().Outputs)
}

func TestACallWithoutStoredPathsMayHaveHadAnyNumber(t *testing.T) {
	entries := []progress.Entry{{Step: "job/backup/was"}, {Step: "job/other/was"}, {Step: "job/backup-3/was"}}
	want := []taskPaths{{"backup/was": "job/backup/was"}, {"backup/was": "job/backup-3/was"}}
	assert.Equal(t, want, pathsInJournal(entries, "job/backup"))
}

func TestARenamedTaskMayBeAnyTaskThatIsGone(t *testing.T) {
	old := taskPaths{"b/was": "job/b/was", "b/stop": "job/b/stop"}
	present := taskPaths{"b/before": "job/b/before", "b/stop": "job/b/stop"}
	assert.Equal(t, []string{"job/b/was"}, old.candidatesFor("b/before", present))
	assert.Equal(t, []string{"job/b/stop"}, old.candidatesFor("b/stop", present))
}

func TestADifferentResultNeedsAQuestion(t *testing.T) {
	n := &node{task: &Task{OutputsUnused: true}}
	b := &book{nodes: []*node{n}}
	failsNow := HostPlan{Error: "exit 3"}
	assert.False(t, b.mayRenewResult(n, firstResult{Digest: "passed"}, failsNow))
	assert.True(t, b.mayRenewResult(n, firstResult{Digest: "failed"}, failsNow))
}

package controller

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestResumeChoosesTheRunThatIsUnfinished(t *testing.T) {
	over := func(id string, status event.Status, changes int) journal.Info {
		return journal.Info{Meta: journal.Meta{ID: id, Ended: &journal.Ended{Status: status, Changes: changes, Began: true}}, State: journal.Over}
	}
	givenUp := func(id string, status event.Status) journal.Info {
		return journal.Info{Meta: journal.Meta{ID: id, Ended: &journal.Ended{Status: status}}, State: journal.Over}
	}
	killed := func(id string) journal.Info {
		return journal.Info{Meta: journal.Meta{ID: id}, State: journal.Interrupted}
	}
	windowed := over("b", event.Failed, 0)
	windowed.Arguments = []string{"window=22:00-05:00"}
	running := journal.Info{Meta: journal.Meta{ID: "running"}, State: journal.Running}
	for name, tt := range map[string]struct {
		runs []journal.Info // newest first
		want string
	}{
		"interrupted before its window":     {[]journal.Info{over("b", event.Cancelled, 0), over("a", event.Failed, 3)}, "b"},
		"another invocation":                {[]journal.Info{windowed, killed("a")}, "b a"},
		"none":                              {nil, ""},
		"all well":                          {[]journal.Info{over("b", event.Changed, 2), over("a", event.OK, 0)}, ""},
		"the newest that failed":            {[]journal.Info{over("b", event.Failed, 1), over("a", event.Failed, 1)}, "b"},
		"refused while a killed one waits":  {[]journal.Info{over("c", event.Refused, 0), killed("b"), over("a", event.OK, 0)}, "b"},
		"refused, and nothing else":         {[]journal.Info{over("b", event.Refused, 0), over("a", event.OK, 0)}, "b"},
		"refused after all had been well":   {[]journal.Info{over("c", event.Refused, 0), over("b", event.OK, 0), killed("a")}, "c"},
		"repeated with success":             {[]journal.Info{over("b", event.OK, 0), killed("a")}, ""},
		"given up, and nothing else":        {[]journal.Info{givenUp("c", event.Refused), givenUp("b", event.Cancelled), over("a", event.OK, 0)}, ""},
		"given up while a failed one waits": {[]journal.Info{givenUp("c", event.Refused), over("b", event.Failed, 0)}, "b"},
		"given up after a killed one":       {[]journal.Info{givenUp("b", event.Unreachable), killed("a")}, "a"},
		"one that is under way is not it":   {[]journal.Info{running, killed("a")}, "a"},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			for _, r := range unfinishedRuns(tt.runs) {
				got = append(got, r.ID)
			}
			require.Equal(t, tt.want, strings.Join(got, " "))
		})
	}
}

func TestNothingToResumeNamesTheRunsThatWerePassedOver(t *testing.T) {
	run := func(id string) journal.Info {
		return journal.Info{Meta: journal.Meta{ID: id, Runbook: "site", Ended: &journal.Ended{Status: event.Refused}}, State: journal.Over}
	}
	text := nothingToResume([]journal.Info{run("R5"), run("R4"), run("R3"), run("R2")}).Error()
	for _, part := range []string{"R5  ", "site  refused", "R3", "and 1 more", "pxrun resume R5"} {
		require.Contains(t, text, part)
	}
	require.NotContains(t, text, "R2")
	require.Contains(t, nothingToResume(nil).Error(), "every run has succeeded")
}

func TestBareResumeWithARunThatWaitsForItsWindow(t *testing.T) {
	now := time.Now()
	store := &journal.Store{Dir: t.TempDir(), Now: func() time.Time { now = now.Add(time.Second); return now }}
	killed, err := store.Create(journal.Meta{Cluster: "lab"})
	require.NoError(t, err)
	require.NoError(t, killed.Close())
	waiting, err := store.Create(journal.Meta{Cluster: "lab", Arguments: []string{"window=22:00-05:00"}})
	require.NoError(t, err)
	require.NoError(t, waiting.SavePlan(func(io.Writer) error { return nil }))
	c := &Controller{View: silent{}, Prompter: oldest{}}
	_, err = c.chooseRun(t.Context(), store, "", Request{AutoApprove: true})
	require.ErrorContains(t, err, "still running: "+waiting.ID())

	require.NoError(t, waiting.Handle(t.Context(), event.Event{Body: event.RunDone{Status: event.Cancelled}}))
	require.NoError(t, waiting.Close())
	for unasked, want := range map[bool]string{true: waiting.ID(), false: killed.ID()} {
		got, err := c.chooseRun(t.Context(), store, "", Request{AutoApprove: unasked})
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

// oldest is a person who chooses the last run of the list.
type oldest struct{ Prompter }

func (oldest) ChooseRun(_ context.Context, runs []journal.Info) (string, error) {
	return runs[len(runs)-1].ID, nil
}

package controller

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/require"
)

type warningView struct {
	silent
	warnings []string
}

func (v *warningView) Warn(text string) { v.warnings = append(v.warnings, text) }

func TestARollbackWarnsOfRecordsThatItCannotFetch(t *testing.T) {
	view := &warningView{}
	state := t.TempDir()
	c := &Controller{
		View: view, Modules: module.NewRegistry(modules.All()...), Secrets: &secret.Redactor{}, Now: time.Now,
		StateDir: func() (string, error) { return state, nil },
	}
	s, err := c.prepare(t.Context(), Request{Runbook: "rollback", Files: []string{"../../../examples/three-nodes"}})
	require.NoError(t, err)
	s.net = deadNetwork{}
	require.NoError(t, s.inheritPolicies(t.Context()))
	require.Len(t, view.warnings, 1)
	require.Contains(t, view.warnings[0], "might not use the upgrade's guest policies")
}

func TestRollbackArgumentsAreThoseOfTheAdvisedCommand(t *testing.T) {
	var done event.Event // of a release that stored only the flags
	require.NoError(t, json.Unmarshal([]byte(`{"type":"run_done","summary":{"rollback":
		{"flags":" --cluster a --arg guests='{\"it'\\''s\":\"leave\"}' --arg policy=shutdown --arg tagged=/etc"}}}`), &done))
	advised := done.Body.(event.RunDone).Summary.Rollback
	run := &journal.Record{Events: []event.Event{done}}
	run.Meta = journal.Meta{ID: "01A", Runbook: "own", Holder: "imported", Arguments: []string{"reserve=1"}}
	require.Equal(t, []string{"run=01A", `guests={"it's":"leave"}`, "policy=shutdown"}, RollbackArguments(run))

	advised.Arguments = []string{"policy=migrate", "tagged=/etc"}
	require.Equal(t, []string{"run=01A", "policy=migrate"}, RollbackArguments(run))
}

func TestARunThatWasRolledBackIsNotResumed(t *testing.T) {
	run := journal.Info{Meta: journal.Meta{ID: "01A"}, State: journal.Interrupted}
	run.Rollbacks = rollbacks.Fate{{Run: "01B", Hosts: []string{"pve1"}, Partial: true, Finished: true}}
	require.ErrorContains(t, new(Controller).rejectUnresumable(run, Request{}), "run 01B rolled back a part of the update on pve1")
	require.False(t, Incomplete(run, true))
	require.Empty(t, unfinishedRuns([]journal.Info{run}))
}

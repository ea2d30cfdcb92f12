package controller

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestTheExitCodeIsDerivedFromARecordWithoutOne(t *testing.T) {
	changed := event.Summary{Steps: []event.StepSummary{{Status: event.Changed, Hosts: []event.HostSummary{{Status: event.Changed, Done: []string{"restart"}}}}}}
	for status, want := range map[event.Status][2]int{
		event.OK:          {engine.ExitDone, engine.ExitDone},
		event.Failed:      {engine.ExitFailed, engine.ExitPartly},
		event.Unreachable: {engine.ExitUnreachable, engine.ExitPartly},
		event.Deferred:    {engine.ExitRefused, engine.ExitPartly},
		event.Cancelled:   {engine.ExitInterrupted, engine.ExitInterrupted},
	} {
		require.Equal(t, want, [2]int{recordedExit(event.RunDone{Status: status}), recordedExit(event.RunDone{Status: status, Summary: changed})}, status)
	}
}

func TestARequestCanTravelToADetachedProcess(t *testing.T) {
	sent := Request{Vars: []string{"a=b"}, SecretsOf: []string{}, Lab: true}
	text, err := json.Marshal(sent)
	require.NoError(t, err, `a function in Request needs the tag json:"-"`)
	var got Request
	require.NoError(t, json.Unmarshal(text, &got))
	require.Equal(t, sent, got)
}

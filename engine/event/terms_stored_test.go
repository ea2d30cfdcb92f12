package event_test

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestStoredFailedTask(t *testing.T) {
	for stored, want := range map[string]string{
		`{"block":"nodes","status":"failed","duration_ns":1}`:                       "",
		`{"block":"nodes","status":"failed","duration_ns":1,"failed_task":"agent"}`: "agent",
	} {
		var done event.NodeDone
		require.NoError(t, json.Unmarshal([]byte(stored), &done))
		var terms event.Terms
		terms.Add(event.Event{Host: "pve1", Body: event.NodeStarted{Block: "nodes"}})
		terms.Add(event.Event{Host: "pve1", Body: done})
		require.Equal(t, []event.Obligation{{Block: "nodes", Host: "pve1", Unclosed: true, FailedTask: want}}, terms.Owed())
	}

	var inherited event.Inherited
	const terms = `[{"block":"nodes","host":"pve1","unclosed":true,"failed_task":"agent"},{"block":"nodes","host":"pve2","suspect":true}]`
	require.NoError(t, json.Unmarshal([]byte(`{"terms":`+terms+`}`), &inherited))
	require.Equal(t, "agent", inherited.Terms[0].FailedTask)
	require.True(t, inherited.Terms[1].Suspect)
}

package engine_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

// As 3a009c5f stores it.
func TestStoredFactsDigest(t *testing.T) {
	const text = `{"format":1,"created":"2026-11-22T01:02:03Z","runbook":"site","source":"s",
		"tasks":[{"step":"site/motd","module":"file","hosts":[{"host":"web","changes":[
		{"id":"web/motd","host":"web","summary":"change the greeting","action":"update","before":"a","after":"b"}]}]}],
		"digest":"10d0c81a9724bb3974a7bae08ebeaf338cbc4d2b39c103b4c65d82c4417d92ec",
		"facts_digest":"7293d81dc536c2fe96bcd3534364cc4f52cac4f54956a40d2ef9438ed4d227eb"}`
	saved, err := engine.LoadPlan(strings.NewReader(text))
	require.NoError(t, err)
	var now engine.Plan
	require.NoError(t, json.Unmarshal([]byte(text), &now))
	change := &now.Tasks[0].Hosts[0].Changes[0]

	require.NoError(t, saved.Same(&now))
	change.Summary = "change the message of the day"
	require.ErrorContains(t, saved.Same(&now), "saved by another version")
}

// The server decides from a saved plan. Older plans lack the field, and must still apply.
func TestStoredPermanentEffect(t *testing.T) {
	const text = `{"format":1,"created":"2026-11-22T01:02:03Z","runbook":"site","source":"s",
		"tasks":[{"step":"site/motd","module":"file","hosts":[{"host":"web","changes":[
		{"id":"web/motd","host":"web","summary":"change the greeting","action":"update","before":"a","after":"b"%s}]}]}],
		"digest":"10d0c81a9724bb3974a7bae08ebeaf338cbc4d2b39c103b4c65d82c4417d92ec"}`
	older, err := engine.LoadPlan(strings.NewReader(strings.Replace(text, "%s", "", 1)))
	require.NoError(t, err)
	require.Empty(t, older.Tasks[0].Hosts[0].Changes[0].Loss())
	require.Empty(t, older.Tasks[0].Hosts[0].Changes[0].Impact.Lasting)

	var now engine.Plan
	require.NoError(t, json.Unmarshal([]byte(strings.Replace(text, "%s", `,"impact":{"permanent":"larger disks"}`, 1)), &now))
	require.NoError(t, older.Same(&now))
	var file strings.Builder
	require.NoError(t, now.Save(&file, nil))
	saved, err := engine.LoadPlan(strings.NewReader(file.String()))
	require.NoError(t, err)
	require.Equal(t, "larger disks", saved.Tasks[0].Hosts[0].Changes[0].Loss())

	var grown engine.Plan
	require.NoError(t, json.Unmarshal([]byte(strings.Replace(text, "%s", `,"impact":{"permanent":"","lasting":["growth"]}`, 1)), &grown))
	require.NoError(t, older.Same(&grown))
	file.Reset()
	require.NoError(t, grown.Save(&file, nil))
	saved, err = engine.LoadPlan(strings.NewReader(file.String()))
	require.NoError(t, err)
	require.Equal(t, []string{"growth"}, saved.Tasks[0].Hosts[0].Changes[0].Impact.Lasting)
	require.Empty(t, saved.Tasks[0].Hosts[0].Changes[0].Loss())
}

// As 42e63911 stores them.
func TestStoredFollowUpNotes(t *testing.T) {
	const change = `{"token":"T","step":"site/conf","run":"01RUN","at":"pve2","limit":["pve1"]}`
	const completion = `{"token":"T","step":"site/conf","by":"site/reload","host":"pve1","item":"a"}`
	const withdrawal = `{"token":"T","step":"site/conf","by":"-","at":"pve2","withdraws":true}`
	require.Empty(t, slices.DeleteFunc(followup.WithoutWithdrawn(followup.Parse(change+"\n"+withdrawal)), func(n followup.Note) bool { return n.Withdraws }))
	const added = `{"token":"T","step":"site/conf","digest":"d","length":2,"arguments":"a","loop_item":"i","sequence":1,"finished":"site/reload"}`
	storedkit.Kept(t, "["+added+"]", followup.Parse(added))
	require.Equal(t, []string{".owed", ".paid"}, []string{followup.ChangesSuffix, followup.CompletionsSuffix})
	for dir, unprivileged := range map[string]bool{"/var/lib/pxrun": false, "/home/ann/.local/state/pxrun": true} {
		host := storedkit.NewHost(t, storedkit.Files{
			dir + "/owed/T.owed": change + "\n", dir + "/owed/T.paid": completion + "\n",
		})
		host.Unprivileged = unprivileged
		storedkit.Kept(t, "["+change+","+completion+"]", followup.Parse(host.Output(followup.Read)))
	}
}

package journal_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

var longScript = "migrate back\n" + strings.Repeat(":\n", 300)

func scriptsOf(h event.History) map[string]string {
	scripts := map[string]string{}
	for _, p := range h.Pending {
		scripts[p.ID] = p.Undo.Command.Script
	}
	return scripts
}

func TestALongScriptIsStoredOnceForEachHost(t *testing.T) {
	s := newStore(t)
	r := create(t, s)
	emit(t, r, "", started())
	for _, id := range []string{"a/1", "a/2", "a/3", "b/1"} {
		c := module.Change{ID: id, Undo: &module.Undo{Host: id[:1], Command: transport.Command{Script: longScript}}}
		emit(t, r, id[:1], event.StepPlanned{Changes: []module.Change{c}}, event.UndoRegistered{ID: id, Undo: *c.Undo}, event.ChangeStarted{Change: c})
		require.Equal(t, longScript, c.Undo.Command.Script, "the run keeps its own copy")
	}
	emit(t, r, "a", event.UndoDone{ID: "a/1"})
	require.NoError(t, r.Close())

	text, err := os.ReadFile(filepath.Join(r.Dir(), "journal.jsonl"))
	require.NoError(t, err)
	require.Equal(t, 2, strings.Count(string(text), "migrate back"))
	record, err := s.Load(r.ID())
	require.NoError(t, err)
	require.Equal(t, map[string]string{"a/2": longScript, "a/3": longScript, "b/1": longScript}, scriptsOf(record.History))
}

func TestOnlyTheFirstPlanOfABlockKeepsItsTables(t *testing.T) {
	s := newStore(t)
	r := create(t, s)
	whole := event.BlockPlanned{Block: "nodes", Order: []string{"a"}, Showing: module.Showing{Lead: []string{"1 node"}, Tables: []module.Table{{Title: "a"}}}}
	emit(t, r, "", whole, whole)
	require.NoError(t, r.Close())
	record, err := s.Load(r.ID())
	require.NoError(t, err)
	require.Equal(t, whole, record.Events[0].Body)
	whole.Showing.Tables = nil
	require.Equal(t, whole, record.Events[1].Body)
}

func TestStoredScriptReferences(t *testing.T) {
	const start = `{"seq":1,"time":"2027-01-08T02:00:00Z","type":"undo_registered","host":"a",`
	whole := start + `"id":"1","undo":{"host":"a","script":"` + strings.ReplaceAll(longScript, "\n", `\n`) + `"}}` + "\n"
	reference := start + `"id":"2","undo":{"host":"a","script":"echo 'pxrun is too old, or the journal has lost script ` +
		`a94c788dae2f0ab45752fbfa28ff6a9508cf65bec451949c2a0272c686b6b79d' \u003e\u00262; exit 1"}}` + "\n"
	fold := func(text string) map[string]string {
		events, damaged, err := journal.Read(strings.NewReader(text))
		require.NoError(t, err)
		require.Zero(t, damaged)
		return scriptsOf(event.Fold(events))
	}
	require.Equal(t, longScript, fold(whole + reference)["2"])

	forged := strings.Replace(whole, "migrate", "destroy", 1)
	for _, before := range []string{"", forged} {
		said, err := exec.Command("sh", "-c", fold(before + reference)["2"]).CombinedOutput()
		require.Error(t, err, "the undo must stay pending")
		require.Contains(t, string(said), "lost script")
	}
}

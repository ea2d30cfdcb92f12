package journal

import (
	"os"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

const storedID = "01JD8X3V5E7QK2M9T4B6N0PRWZ"

// The files are named after the release that stores events so. They are never rewritten.
func TestStoredEvents(t *testing.T) {
	for _, release := range []string{"c28e260", "60c9fba9", "rollback", "restoring", "in-place", "container-stays", "node-states", "conditional", "incident", "receipt"} {
		text, err := os.ReadFile("testdata/stored/" + release + ".jsonl")
		require.NoError(t, err)
		s := &Store{Dir: storedkit.Folder(t, storedkit.Files{
			"runs/" + storedID + "/meta.json":     `{"command":"apply"}`,
			"runs/" + storedID + "/journal.jsonl": string(text),
		})}
		record, err := s.Load(storedID)
		require.NoError(t, err)
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		require.Len(t, record.Events, len(lines))
		for i, e := range record.Events {
			_, unknown := e.Body.(event.Other)
			require.False(t, unknown, lines[i])
			storedkit.Kept(t, lines[i], e)
		}
	}
}

func TestStoredRuns(t *testing.T) {
	for release, text := range map[string]string{
		"c28e260": `{"id":"01JD8X3V5E7QK2M9T4B6N0PRWZ","created":"2026-11-22T01:02:03Z","command":"apply",
			"files":["site.hcl"],"folder":"/srv/site","runbook":"site","cluster":"lab","var_files":["a.vars"],
			"vars":{"a":"b"},"limit":["pve1"],"tags":["a"],"skip_tags":["b"],"arguments":["c=d"],"version":"0.1.0",
			"controller":"ann@desk","lab":true,"extra":{"e":"f"},
			"ended":{"at":"2026-11-22T01:02:03Z","status":"failed","changes":1,"began":true,"hosts":1,"duration_ns":5,
			"pending":[{"run":"01RUN","step":"site/t","id":"pve1/m","since":"2026-11-22T01:02:03Z",
			"undo":{"host":"pve1","summary":"leave maintenance","argv":["true"]}}],
			"undone":[{"Run":"01OLD","Host":"pve1","ID":"pve1/m"}]}}`,
		"rollback": `{"id":"01JD8X3V5E7QK2M9T4B6N0PRWZ","created":"2026-11-22T01:02:03Z","command":"apply",
			"ended":{"at":"2026-11-22T01:02:03Z","status":"failed","changes":1,"hosts":1,"duration_ns":5,"rolled_back":true}}`,
		"42e63911": `{"id":"01JD8X3V5E7QK2M9T4B6N0PRWZ","created":"2026-11-22T01:02:03Z","command":"apply",
			"only":["site/t"],"urgent":true,"sources":{"site.hcl":"0a1b"},"blocks":{"nodes":"upgrade_cluster"},
			"handed_over":{"at":"2026-11-22T01:02:03Z","begin_by":"2026-11-22T05:00:00Z","unit":true},
			"ended":{"at":"2026-11-22T01:02:03Z","status":"failed","changes":1,"hosts":1,
			"duration_ns":5,"elapsed_ns":9}}`,
	} {
		s := &Store{Dir: storedkit.Folder(t, storedkit.Files{"runs/" + storedID + "/meta.json": text})}
		info, err := s.Info(storedID)
		require.NoError(t, err, release)
		require.Equal(t, "failed", info.Status(), release)
		storedkit.Kept(t, text, info)
	}
}

// As 42e63911 stores it.
func TestStoredQuestion(t *testing.T) {
	const text = `{"number":2,"pid":7,"block":"nodes","host":"pve1","since":"2026-11-22T01:02:03Z","handover":true,
		"asks":"is it off?","so_far":["So far: 1 change."],"releases":["pve2"],"again":true}`
	s := &Store{Dir: storedkit.Folder(t, storedkit.Files{
		"runs/" + storedID + "/meta.json":     `{"command":"apply"}`,
		"runs/" + storedID + "/question.json": text,
	})}
	end, err := s.Bar(storedID) // only a run that lives waits
	require.NoError(t, err)
	defer end()
	q, waits := s.Waiting(storedID)
	require.True(t, waits)
	storedkit.Kept(t, text, q)
}

func TestStoredRollbacks(t *testing.T) {
	const later = "01JD8X3V5E7QK2M9T4B6N0PRX0"
	const meta = `{"id":"01JD8X3V5E7QK2M9T4B6N0PRWZ","created":"2026-11-22T01:02:03Z","command":"apply","lab_id":"0a1b",
		"ended":{"at":"2026-11-22T01:02:03Z","status":"failed","changes":1,"hosts":1,"duration_ns":5,
		"rolled_back":true,"rolled_back_on":["pve2"],"upgraded":["pve1"]}}`
	const rollback = `{"run":"` + later + `","hosts":["pve1"],"partial":true,"finished":true}`
	s := &Store{Dir: storedkit.Folder(t, storedkit.Files{
		"archive/runs/" + storedID + "/meta.json":       meta,
		"rollbacks/" + storedID + "/" + later + ".json": rollback,
	})}
	info, err := s.Info(storedID)
	require.NoError(t, err)
	require.Equal(t, "the run itself rolled back the update on pve2; run "+later+" rolled back a part of the update on pve1",
		info.Rollbacks.Text(storedID))
	require.Equal(t, "partly rolled back", info.RollbackLabel())
	storedkit.Kept(t, meta, info)
	storedkit.Kept(t, rollback, info.Rollbacks[1])
}

func TestStoredResumeWaitAndRejection(t *testing.T) {
	const wait = `{"reason":"pve1 was rebooting.","cancellable":true}`
	s := &Store{Dir: storedkit.Folder(t, storedkit.Files{
		"runs/" + storedID + "/meta.json":        `{"command":"apply","ended":{"status":"failed","rejected_by":"ann"}}`,
		"runs/" + storedID + "/resume-wait.json": wait,
	})}
	storedkit.Kept(t, wait, s.ResumeWait(storedID))
	info, err := s.Info(storedID)
	require.NoError(t, err)
	require.Equal(t, "ann", info.Ended.RejectedBy)
}

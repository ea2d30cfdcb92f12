package controller

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestOnlyTheSameWorkReplacesARun(t *testing.T) {
	type run struct {
		journal.Meta
		status event.Status
		task   string
	}
	argument := func(text string) func(*run) { return func(r *run) { r.Arguments = append(r.Arguments, text) } }
	for name, tt := range map[string]struct {
		runbook  string
		change   func(later *run)
		replaces bool
	}{
		"repeated":          {"site", func(*run) {}, true},
		"newer version":     {"site", argument("version=2"), false},
		"other variables":   {"site", func(r *run) { r.VarFiles = []string{"/north/wiki.hcl"} }, false},
		"other OSD":         {"replace_osd", argument("osd=2"), false},
		"named by its file": {"site", func(r *run) { r.Files = []string{"/north/site.hcl"} }, true},
		"all hosts named":   {"site", func(r *run) { r.Limit = []string{"a", "b"} }, true},
		"other soak":        {"rolling_upgrade", argument("soak=600"), true},
		"other reboot":      {"rolling_upgrade", argument("reboot=never"), true},
		"fewer nodes":       {"rolling_upgrade", func(r *run) { r.Limit = []string{"a"} }, false},
		"other node":        {"maintenance", argument("node=b"), false},
		"other host":        {"site", argument("target=b"), false},
		"other guest":       {"site", argument("vm=101"), false},
		"other tasks":       {"site", func(r *run) { r.Arguments, r.task = []string{"mode=check"}, "check" }, false},
		"failed":            {"site", func(r *run) { r.status = event.Failed }, false},
		"limited":           {"site", func(r *run) { r.Limit = []string{"a"} }, false},
		"tagged":            {"site", func(r *run) { r.Tags = []string{"dns"} }, false},
		"tag skipped":       {"site", func(r *run) { r.SkipTags = []string{"dns"} }, false},
		"other site":        {"site", func(r *run) { r.Files = []string{"/south"} }, false},
		"in the lab":        {"site", func(r *run) { r.Lab = true }, false},
		"rehearsed":         {"site", func(r *run) { r.Command = "rehearse" }, false},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Now()
			store := &journal.Store{Dir: t.TempDir(), Now: func() time.Time { return now }}
			record := func(r run) journal.Meta {
				now = now.Add(time.Minute)
				created, err := store.Create(r.Meta)
				require.NoError(t, err)
				for _, body := range []event.Body{event.StepStarted{Hosts: []string{"a", "b"}}, event.RunDone{Status: r.status}} {
					require.NoError(t, created.Handle(t.Context(), event.Event{Time: now, Step: r.task, Body: body}))
				}
				require.NoError(t, created.Close())
				return created.Meta()
			}
			r := run{journal.Meta{Command: "apply", Runbook: tt.runbook, Files: []string{"/north"}}, event.Failed, "install"}
			old := record(r)
			r.status = event.Changed
			tt.change(&r)
			later := record(r)
			require.Equal(t, tt.replaces, ReplacedBy(store, old) == later.ID)
			if tt.replaces || len(later.Arguments) > 0 {
				require.Error(t, new(Controller).refuseReplaced(store, old, Request{withoutRunID: true}))
			}
			require.Equal(t, tt.replaces, new(Controller).refuseReplaced(store, old, Request{}) != nil, "its ID resumes the old run")
		})
	}
}

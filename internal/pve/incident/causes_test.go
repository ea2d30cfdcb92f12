package incident

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

const (
	toNAS   = "--all 1 --storage nas"
	toLocal = "--all 1"
	noSpace = "write failed: No space left on device"
)

func nasWorks(w *world) {
	w.report.Storages = []health.Storage{{ID: "nas", Shared: true}, {ID: "local"}}
}

func nasIsDead(w *world) {
	nasWorks(w)
	w.report.Storages[0].Missing = []string{"pve1", "pve2"}
}

func nasIsFull(percent int64) func(*world) {
	return func(w *world) {
		nasWorks(w)
		w.report.Findings = []pve.Finding{{Fault: health.StorageUse{Total: 100, Used: percent}.Problem("nas", true)}}
	}
}

func accepts(name string) func(*world) {
	return func(w *world) { w.run.Policy = checks.PolicyOf(checks.FromFlags([]string{name}), "") }
}

func cannotActivate(at int, storage string) func(*world) {
	return runs(at, "vzdump:", "could not activate storage '"+storage+"': timeout")
}

// backsUp runs a job with one guest on pve1. It succeeds if the failure is "".
func backsUp(at int, options string, id int, failure string) func(*world) {
	return func(w *world) {
		result, line := "OK", fmt.Sprintf("INFO: Finished Backup of VM %d (00:00:05)", id)
		if failure != "" {
			result, line = jobErrors, fmt.Sprintf("ERROR: Backup of VM %d failed - %s", id, failure)
		}
		w.pve1.task(at, "vzdump:", result)
		const log = "task 0/UPID:pve1:000004D2:0001E240:%08X:vzdump::root@pam:\nINFO: starting new backup job: vzdump %s\n%s\n"
		w.pve1.text["i_backup_jobs"] += fmt.Sprintf(log, second(at).Unix(), options, line)
	}
}

func TestACauseExplainsOnlyItsEffects(t *testing.T) {
	const job, guest, osd = "backup:pve1", "backup:pve1:100", "ceph-osd@3.service"
	noReports := inOrder(nasIsDead, func(w *world) { w.report.Storages[1].Missing = []string{"pve1"} })
	deadOSD := func(w *world) { w.report.Findings = []pve.Finding{{Fault: pve.UnitProblem("pve1", osd)}} }
	tell(t, []story{
		{name: "a guest was back long before", want: job, after: inOrder(
			runs(90, "qmshutdown:300", "OK"), runs(95, "qmstart:300", "OK"), cannotActivate(500, "nas"),
		)},
		{name: "a guest was stopped afterwards", want: job, after: inOrder(cannotActivate(99, "nas"), runs(120, "qmshutdown:300", "OK"))},
		{name: "the server has returned", before: nasIsDead, after: inOrder(cannotActivate(99, "nas"), nasWorks)},
		{name: "a new outage", want: job, before: nasWorks, after: inOrder(nasIsDead, cannotActivate(99, "nas"))},
		{name: "a second outage", want: job, before: nasIsDead, after: inOrder(backsUp(20, toNAS, 100, ""), cannotActivate(99, "nas"))},
		{name: "a healthy storage", want: guest, before: nasIsDead, after: backsUp(99, toLocal, 100, "timeout")},
		{name: "pvestatd hangs", want: guest, before: noReports, after: backsUp(99, toLocal, 100, "timeout")},
		{name: "two jobs", want: job, after: inOrder(accepts("storage:nas"), cannotActivate(99, "local"), cannotActivate(200, "nas"))},
		{name: "accepted elsewhere", want: job, after: inOrder(accepts("storage:pve2:nas"), cannotActivate(99, "nas"))},
		{name: "accepted and dead", after: inOrder(nasIsDead, accepts("storage:nas"), backsUp(99, toNAS, 100, "timeout"))},
		{name: "accepted and working", want: guest, after: inOrder(nasWorks, accepts("storage:nas"), backsUp(99, toNAS, 100, "timeout"))},
		{name: "full", before: nasIsFull(90), after: backsUp(99, toNAS, 100, noSpace)},
		{name: "accepted as full", after: inOrder(nasIsFull(99), accepts("storage_full:nas*"), backsUp(99, toNAS, 100, "Broken pipe"))},
		{name: "some space is left", want: guest, before: nasIsFull(86), after: backsUp(99, toNAS, 100, "Broken pipe")},
		{name: "full, with another error", want: guest, before: nasIsFull(99), after: backsUp(99, toNAS, 100, "timeout")},
		{name: "another storage is full", want: guest, before: nasIsFull(99), after: backsUp(99, toLocal, 100, noSpace)},
		{name: "a start", before: nasIsDead, after: runs(99, "qmstart:100", "storage 'nas' is not online")},
		{name: "a dead OSD", before: deadOSD, after: unitFails(99, osd, "signal")},
		{name: "another OSD", want: "daemon:pve1:ceph-osd-4", before: deadOSD, after: unitFails(99, "ceph-osd@4.service", "signal")},
		{name: "the target was offline", before: pve2Off, after: func(w *world) {
			w.pve1.replicationFails(99, "pve2", "exit code 255")
			w.pve2.Err = nil
		}},
	})
}

func TestStoredCausesAndAttempts(t *testing.T) {
	s, err := play(nil, cannotActivate(99, "nas"))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal([]byte(`{"causes":["storage:pve1:nas"]}`), &s.mark))
	require.Empty(t, Find(s.mark, s.Reading, s.run))

	const head = `{"name":"backup:pve1@0301T020144","kind":"backup","node":"pve1","at":"2026-03-01T02:01:44Z"`
	var older, present Incident
	require.NoError(t, json.Unmarshal([]byte(head+`}`), &older))
	require.NoError(t, json.Unmarshal([]byte(head+`,"causes":["storage:nas"],"attempt":{"target":"nas"}}`), &present))
	require.True(t, checks.Acceptance{Name: "storage:nas"}.Covers(present.Problem()))

	w := newWorld()
	backsUp(900, toNAS, 100, "")(w)
	require.True(t, w.read(3600).Repaired(present))
	require.False(t, w.read(3600).Repaired(older), "its task is not in the log")
	cannotActivate(99, "nas")(w)
	require.True(t, w.read(3600).Repaired(older))
}

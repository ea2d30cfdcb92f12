package report_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/stretchr/testify/require"
)

var libc = []module.PatchedPackage{{Name: "libc6", From: "2.41-12", To: "2.41-12+deb13u1"}, {Name: "linux-image-6.12.9", To: "6.12.9-1"}}

var patchedRows = []module.PatchedGuest{
	{Guest: "ct 200 (web)", Result: module.PatchUpdated, Detail: "2 packages", Tags: []string{"patch", "web"}, Packages: libc},
	{Guest: "ct 201 (old)", Result: module.PatchUpdated, Detail: "3 packages, needs a reboot"}, // as earlier releases wrote it
	{Guest: "vm 202 (win)", Result: module.PatchNotPatched, Detail: "no known package manager", Problem: "patching:vm202:system", Accepted: true},
	{Guest: "pbs", Result: module.PatchUpdated, Detail: "2 packages", NeedsReboot: true, Packages: libc},
	{Guest: "ct 203 (db)", Result: module.PatchNotPatched, Detail: "the repository http://deb.example/debian does not answer", Problem: "patching:ct203:repository"},
	{Guest: "ct 204 (<b>x|y)", Result: module.PatchFailed, Detail: "\x1b[2J<script>\nct 205: updated", Packages: []module.PatchedPackage{{Name: "<img>", To: "`1`"}}},
}

func patchRun(status event.Status, rows []module.PatchedGuest) []event.Event {
	events := []event.Event{{Run: "01RUN", Body: event.RunStarted{Command: "apply", Runbook: "guest_upgrade"}}}
	for _, row := range rows {
		events = append(events, event.Event{Run: "01RUN", Body: row})
	}
	return append(events, event.Event{Run: "01RUN", Body: event.RunDone{Status: status}})
}

func onTerminal(t *testing.T, level report.Level, events []event.Event) string {
	var out strings.Builder
	sink := report.NewPlain(&out, report.Options{Level: level})
	for _, e := range events {
		require.NoError(t, sink.Handle(t.Context(), e))
	}
	return out.String()
}

func recap(events []event.Event) string {
	return report.Recap(events, report.Options{Look: report.Look{Width: 80}, Replay: true})
}

func TestResultsOfPatching(t *testing.T) {
	events := patchRun(event.Failed, patchedRows)
	golden(t, "patched.txt", recap(events)+"\n"+onTerminal(t, report.Verbose, events))
	golden(t, "patched.md", asMarkdown(t, report.NewPage(report.PageOf{ListsPackages: true}, events)))

	page := report.NewPage(report.PageOf{}, events)
	require.NotContains(t, asMarkdown(t, page), "libc6")
	html := asHTML(t, page)
	require.Regexp(t, `(?s)ct 200 \(web\).*patch, web.*<details>.*libc6`, html)
	require.NotRegexp(t, "<script|<img|<b>x|\x1b", html)
}

func TestNoneOf500MachinesIsCutOff(t *testing.T) {
	var rows []module.PatchedGuest
	for id := 100; id < 600; id++ {
		rows = append(rows, module.PatchedGuest{Guest: fmt.Sprintf("ct %d (web)", id), Result: module.PatchUpdated, Packages: libc})
	}
	rows[499].Result = module.PatchNotPatched
	for _, status := range []event.Status{event.OK, event.Changed, event.Failed, event.Deferred, event.Cancelled} {
		events := patchRun(status, rows)
		page := report.NewPage(report.PageOf{}, events)
		object, err := json.Marshal(page)
		require.NoError(t, err)
		for form, text := range map[string]string{
			"terminal": onTerminal(t, report.Normal, events), "recap": recap(events),
			"markdown": asMarkdown(t, page), "html": asHTML(t, page), "json": string(object),
		} {
			for _, row := range rows {
				require.Contains(t, text, row.Guest, "%s, %s", form, status)
			}
			require.Less(t, strings.Index(text, "ct 599"), strings.Index(text, "ct 100"), "%s, %s", form, status)
		}
	}
}

func TestAReportAdvisesNoResumeIfAllTasksAreDone(t *testing.T) {
	for _, tasksDone := range []bool{false, true} {
		events := []event.Event{
			{Run: "01RUN", Body: event.RunStarted{Command: "apply"}},
			{Step: "guests", Host: "pve1", Body: event.HostDone{Status: event.Failed, Error: "of the first attempt"}},
			{Body: event.RunDone{Status: event.Failed, Summary: event.Summary{TasksDone: tasksDone}}},
		}
		require.Equal(t, !tasksDone, strings.Contains(asMarkdown(t, report.NewPage(report.PageOf{}, events)), "pxrun resume"))
	}
}

package web

import (
	"fmt"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/stretchr/testify/require"
)

func (w *world) patch(status event.Status, rows ...module.PatchedGuest) string {
	run := w.Begin()
	for _, row := range rows {
		run.Emit("greeting", "pve1", row)
	}
	run.Emit("", "", event.RunDone{Status: status, Summary: event.Summary{Patched: rows}})
	run.Kill()
	pass(2 * time.Second)
	return run.ID()
}

func TestTheOverviewLeadsToARunUntilItsMachinesArePatched(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		row := func(guest string, result module.PatchResult) module.PatchedGuest {
			return module.PatchedGuest{Guest: guest, Result: result}
		}
		for status, result := range map[event.Status]module.PatchResult{event.Failed: module.PatchNotPatched, event.Deferred: module.PatchNotAttempted} {
			id := w.patch(status, row("ct 200 (<db>)", result), row("ct 201", module.PatchUpdated))
			link := `href="/runs/` + id + `#patched"`
			require.Regexp(t, `(?s)ct 200 \(&lt;db&gt;\).*`+link, w.get("/"))
			require.NotContains(t, w.get("/"), "failed-"+id)

			w.patch(event.Changed, row("ct 201", module.PatchUpdated), row("ct 200 (<db>)", module.PatchSkipped))
			require.Contains(t, w.get("/"), link, "the same runbook has patched only another guest")
			w.patch(event.Changed, row("ct 200 (renamed)", module.PatchUpToDate))
			require.NotContains(t, w.get("/"), `id="attention"`)
		}
		w.patch(event.OK, module.PatchedGuest{Guest: "vm 300", Result: module.PatchNotPatched, Accepted: true})
		require.NotContains(t, w.get("/"), `id="attention"`)
	})
}

func TestOnlyARealRunOnTheSameClusterPatchesAMachine(t *testing.T) {
	now := time.Now()
	failed := fleet.Run{Site: "s", Cluster: "a", Created: now.AddDate(0, -1, 0), Unpatched: []string{"ct 200"}}
	for _, later := range []fleet.Run{{Cluster: "b"}, {Cluster: "a", Command: "rehearse"}, {Cluster: "a", Lab: true}} {
		later.Site, later.Created, later.Patched = "s", now, failed.Unpatched
		require.Len(t, stillUnpatched([]fleet.Run{later, failed}, now), 1)
	}
	require.Empty(t, stillUnpatched([]fleet.Run{failed}, now.AddDate(0, 1, 0)))
}

func TestTheRunPageHasARowForEachOf500Machines(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var rows []module.PatchedGuest
		for id := 100; id < 600; id++ {
			packages := []module.PatchedPackage{{Name: "libc6", From: "1", To: "2"}}
			rows = append(rows, module.PatchedGuest{Guest: fmt.Sprint("ct ", id), Result: module.PatchUpdated, Tags: []string{"web"}, Packages: packages})
		}
		rows[499].Result = module.PatchFailed
		page := w.get("/runs/" + w.patch(event.Failed, rows...))
		require.Regexp(t, `(?s)id="patched".*ct 599.*ct 100.*id="events"`, page)
		for _, row := range rows {
			require.Contains(t, page, ">"+row.Guest+"</th>")
		}
		require.Regexp(t, `ct 598</th>.*>web</td>.*<details>.*libc6`, page)
	})
}

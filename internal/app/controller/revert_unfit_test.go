package controller

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/upgrade"
	"github.com/stretchr/testify/require"
)

func TestUnfinishedInstallationInTheJournal(t *testing.T) {
	const id = "pve1/" + upgrade.Job
	start := func(c module.Change) event.Event { return event.Event{Run: "a", Body: event.ChangeStarted{Change: c}} }
	end := func(done event.ChangeDone) event.Event { return event.Event{Run: "a", Body: done} }
	update, major := start(module.Change{ID: id}), start(module.Change{ID: id, Final: "no way back"})
	reboot := start(module.Change{ID: "pve1/reboot", Host: "pve1", Action: module.Reboot})
	ok, failed := end(event.ChangeDone{ID: id}), end(event.ChangeDone{ID: id, Error: "lost"})
	refused := func(id string) event.Event { return end(event.ChangeDone{ID: id, Error: "no", Untouched: true}) }
	for name, c := range map[string]struct {
		events     []event.Event
		unfinished bool
	}{
		"killed":               {[]event.Event{update}, true},
		"failed":               {[]event.Event{update, failed}, true},
		"done":                 {[]event.Event{update, ok}, false},
		"refused":              {[]event.Event{update, refused(id)}, false},
		"failed, then refused": {[]event.Event{update, failed, update, refused(id)}, true},
		"failed, then done":    {[]event.Event{update, failed, update, ok}, false},
		"another node":         {[]event.Event{start(module.Change{ID: "pve2/" + upgrade.Job})}, false},
		"major, not restarted": {[]event.Event{major, ok, reboot, refused("pve1/reboot")}, true},
		"major, restarted":     {[]event.Event{major, ok, reboot}, false},
	} {
		require.Equal(t, c.unfinished, findUnfinishedInstall(c.events, "pve1") == "a", name)
	}
}

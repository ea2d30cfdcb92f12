package controller

import (
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// reservations names, by host, the run that has reserved it for manual work.
func reservations(left []event.Pending) map[string]string {
	runs := map[string]string{}
	for _, p := range left {
		if p.ID == upgrade.HoldID(p.Undo.Host) {
			runs[p.Undo.Host] = p.Run
		}
	}
	return runs
}

package controller

import (
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// `pxrun release` must not return a half-upgraded node to service. If the node does not answer, only the journals can
// tell how far its upgrade has come. Both functions take the events of the runs concerned, in the order of time.

// findUntestedInstall is the last run that has installed packages on a node, if the node
// has not returned to service since; else "".
func findUntestedInstall(events []event.Event, node string) (run string) {
	for _, e := range events {
		switch b := e.Body.(type) {
		case event.ChangeDone:
			if b.ID == node+"/"+upgrade.Job && !b.Untouched {
				run = e.Run
			}
		case event.UndoDone:
			if b.ID == nodestate.DrainID(node) && b.Error == "" {
				run = ""
			}
		}
	}
	return run
}

// findUnfinishedInstall returns the ID of the run whose package installation on node has begun, if none has succeeded
// since; otherwise "". A major upgrade is finished only at the reboot, before which the boot setup is checked.
func findUnfinishedInstall(events []event.Event, node string) (run string) {
	var before string // the value of run before the latest change began
	var begun module.Change
	for _, e := range events {
		switch b := e.Body.(type) {
		case event.ChangeStarted:
			switch c := b.Change; {
			case c.ID == node+"/"+upgrade.Job, c.ID == node+"/configure":
				before, run, begun = run, e.Run, c
			case c.Host == node && c.Action == module.Reboot:
				before, run, begun = run, "", c
			}
		case event.ChangeDone:
			switch {
			case b.ID != begun.ID:
			case b.Untouched: // the change failed without any effect
				run = before
			case b.Error == "" && begun.Final == "": // Final marks an irreversible change, here a major upgrade
				run = ""
			}
		}
	}
	return run
}

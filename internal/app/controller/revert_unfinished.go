package controller

import (
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// `pxrun release` must not return a half-upgraded node to service. If the node does not answer, only the journals can
// tell how far its upgrade has come. Both functions take the events of the runs concerned, in the order of time.
// An installation is unfinished until apt succeeds (a major upgrade: until the reboot), and untested until the node returns to service.

// findUntestedInstall returns the last run that has installed packages on a node, or "" if the node has passed its checks
// and returned to service since.
func findUntestedInstall(events []event.Event, node string) (run string) {
	for _, e := range events {
		switch b := e.Body.(type) {
		case event.ChangeDone:
			if b.ID == node+"/"+upgrade.Job && !b.Untouched {
				run = e.Run
			}
		case event.UndoDone:
			if drainReverted := b.ID == nodestate.DrainID(node) && b.Error == ""; drainReverted {
				run = ""
			}
		}
	}
	return run
}

// findUnfinishedInstall returns the ID of the run whose package installation on node has begun, if none has succeeded
// since; otherwise "". A reboot also counts as a success, because pxrun checks the node before it reboots it.
func findUnfinishedInstall(events []event.Event, node string) (run string) {
	var latest module.Change // the node's latest installation or reboot
	var runBeforeLatest string
	for _, e := range events {
		switch b := e.Body.(type) {
		case event.ChangeStarted:
			c := b.Change
			installs := c.ID == node+"/"+upgrade.Job || c.ID == node+"/configure" // apt, or dpkg --configure after an interruption
			reboots := c.Host == node && c.Action == module.Reboot
			if !installs && !reboots {
				continue
			}
			latest = c
			runBeforeLatest = run
			if installs {
				run = e.Run
			} else {
				run = ""
			}
		case event.ChangeDone:
			if b.ID != latest.ID {
				continue
			}
			isMajorUpgrade := latest.Final != "" // marked as irreversible; it is finished only at the reboot
			switch {
			case b.Untouched: // the change failed without any effect
				run = runBeforeLatest
			case b.Error == "" && !isMajorUpgrade:
				run = ""
			}
		}
	}
	return run
}

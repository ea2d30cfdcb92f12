package engine

import (
	"cmp"
	"context"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Modules start guests, for example after a node's reboot. So do the shell scripts of undos, which can report the outcome only
// by printing a line. This file turns both kinds of report into events, so that the user learns of a guest that stays down.

// failedStarts remembers the guests that this process has failed to start, so that repeated reports cause no events.
type failedStarts struct {
	reports sync.Map // the latest gueststart.Report, by guestKey
}

// guestKey shortens "vm 100 (web)" to "vm 100", because scripts do not know the names of guests.
func guestKey(guest string) string {
	key, _, _ := strings.Cut(guest, " (")
	return key
}

// update stores r. The result says whether the guest's state has changed.
func (f *failedStarts) update(r gueststart.Report) bool {
	if r.Cause == "" { // The guest has started.
		_, hadFailed := f.reports.LoadAndDelete(guestKey(r.Guest))
		return hadFailed
	}
	previous, _ := f.reports.Swap(guestKey(r.Guest), r)
	return previous != r
}

// forgetIfOutageEnded sees every record that a module emits. A Downtime means that the guest runs again, unless Least
// is set: the guest is then down for "at least" that time.
func (f *failedStarts) forgetIfOutageEnded(r module.Record) {
	d, isDowntime := r.(module.Downtime)
	if isStillDown := d.Least; isDowntime && !isStillDown {
		f.reports.Delete(guestKey(d.Guest))
	}
}

// reportStart emits the event from which a guest's failed start, or its recovery, is shown and notified.
func (e *Engine) reportStart(step, host string, r gueststart.Report) {
	if e.failedStarts.update(r) {
		e.tell(context.Background(), step, cmp.Or(r.Node, host), r.Downtime())
	}
}

// listenForStarts returns an output function that passes the reports of an undo's script to reportStart.
func (e *Engine) listenForStarts(step, host string) func(transport.Stream, string) {
	return func(_ transport.Stream, line string) {
		if r, ok := gueststart.ParseReport(line); ok {
			e.reportStart(step, host, r)
		}
	}
}

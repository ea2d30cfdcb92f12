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

// failedStarts remembers the guests that this process has failed to start, so that repeated reports cause no events.
type failedStarts struct {
	reports sync.Map // the latest gueststart.Report, by guestKey
}

// guestKey shortens "vm 100 (web)" to "vm 100", because scripts do not know the names of guests.
func guestKey(guest string) string {
	key, _, _ := strings.Cut(guest, " (")
	return key
}

// update stores a report, and reports whether the guest's state has changed.
func (f *failedStarts) update(r gueststart.Report) bool {
	if r.Cause == "" { // The guest has started.
		_, hadFailed := f.reports.LoadAndDelete(guestKey(r.Guest))
		return hadFailed
	}
	previous, _ := f.reports.Swap(guestKey(r.Guest), r)
	return previous != r
}

// forgetIfOutageEnded forgets a guest whose outage a module has ended with a record of its own.
func (f *failedStarts) forgetIfOutageEnded(r module.Record) {
	if d, ok := r.(module.Downtime); ok && !d.Least {
		f.update(gueststart.Report{Guest: d.Guest})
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

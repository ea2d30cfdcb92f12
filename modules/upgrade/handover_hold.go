package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// While a person works on a node (module handover), the node is "reserved": the file pve.HandoverNote on it holds the
// ID of the waiting run. Other runs refuse to start a rolling block or to return that node to service. This file
// writes, reads and ends such reservations.

// confirmedFile names the last run in which the manual work was confirmed as done. The file outlives the node's
// reservation, so that resuming that run does not drain the node again.
const confirmedFile = notesDir + "/handover-done"

// HoldID is the id of the temporary change that reserves a host for manual work.
func HoldID(host string) string { return host + "/hold" }

// reservationUndo runs only on the node itself. If the node is off, the reservation outlasts a pxrun release.
func reservationUndo(host string) *module.Undo {
	return &module.Undo{
		Host: host, Summary: "end the reservation of " + host + " for manual work", State: host + " is reserved for manual work",
		Command: transport.Command{Argv: []string{"rm", "-f", pve.HandoverNote}, Mutates: true},
	}
}

// readHandover returns the run that has reserved the node, and the last run whose manual work was confirmed. Each is
// "" if there is no such run.
func readHandover(ctx context.Context, t module.Target, host string) (heldBy, confirmedIn string, err error) {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return "", "", err
	}
	probe := transport.Command{
		Script: `for f in "$@"; do run=; if [ -e "$f" ]; then run=$(cat "$f") || exit 1; fi; echo "$run"; done`,
		Argv:   []string{pve.HandoverNote, confirmedFile}, Timeout: askTimeout,
		EmptyIf: "[ ! -e " + pve.HandoverNote + " ] && [ ! -e " + confirmedFile + " ]",
	}
	r, err := conn.Run(ctx, probe)
	if err := cmp.Or(err, r.Err(probe)); err != nil {
		return "", "", fmt.Errorf("cannot read the node's reservation: %w", err)
	}
	heldBy, confirmedIn, _ = strings.Cut(string(r.Stdout), "\n")
	return heldBy, strings.TrimSpace(confirmedIn), nil
}

// writeRunID stores the ID of the run in a file that survives a power cut.
func writeRunID(ctx context.Context, t module.Target, host, file string) error {
	id := []byte(t.Run() + "\n")
	return runOn(ctx, t, host, "write "+file, transport.Command{
		Script: "umask 077\nmkdir -p " + notesDir + "\n" + safefile.WriteRecord(id),
		Argv:   []string{file}, Stdin: id, Mutates: true, Timeout: time.Minute,
	})
}

// reservedBy is the run that has reserved a node for manual work; "" if none has.
func (w *world) reservedBy(node string) string {
	return lists.First(w.states, func(s pve.NodeState) bool { return s.Host == node }).HandedOverBy
}

// refuseReserved refuses a node that another run has reserved. It accepts the node if this run's planned changes
// (earlier) include a handover of it, because a person must then confirm in this run that the work is done.
func (w *world) refuseReserved(node, run string, earlier forecast.Earlier) module.Refusals {
	holder := w.reservedBy(node)
	if holder == "" || holder == run || earlier.On(node).Will(forecast.HandsOver) {
		return nil
	}
	return module.Refusals{{
		Host: node, Gate: "maintenance of " + node, Saw: "run " + holder + " has reserved the node for manual work", Want: "confirmation that the work is done",
		Look: "cat " + pve.HandoverNote, Fix: "when the work is done: pxrun resume " + holder + ", or pxrun maintenance " + node,
	}}
}

// refuseAnyReserved keeps a rolling block from starting while any node is reserved for manual work. Such a node may
// lose power at any time.
func (w *world) refuseAnyReserved(run string, r module.Roll) module.Refusals {
	var all module.Refusals
	for _, s := range w.states {
		h, _ := r.Find(s.Host)
		all = append(all, w.refuseReserved(s.Host, run, forecast.Work(h))...)
	}
	return all
}

// planEndReservation is the change that ends a node's reservation, if it has one.
func (w *world) planEndReservation(node string) []module.Change {
	if w.reservedBy(node) == "" {
		return nil
	}
	undo := reservationUndo(node)
	return []module.Change{{
		ID: node + "/unhold", Host: node, Action: module.Update, Summary: undo.Summary, Undoes: []string{HoldID(node)},
		Apply: func(ctx context.Context, t module.Target) error {
			return runOn(ctx, t, node, "end the node's reservation", undo.Command)
		},
	}}
}

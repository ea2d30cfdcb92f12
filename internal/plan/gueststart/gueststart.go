// Package gueststart defines how shell scripts on a node and modules tell the engine about the start of a guest (ADR 143).
package gueststart

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	// LockedExit is the exit status of a script whose guest is locked by a running task. The caller repeats the script later.
	LockedExit = 75
	// LockTimeout bounds the wait for such a task. The first backup of a large guest can take most of a day.
	LockTimeout = 24 * time.Hour
	// RetryEvery is the pause between attempts to start a locked guest.
	RetryEvery = 20 * time.Second

	// reportPrefix begins the lines of the shell function report_guest.
	reportPrefix = "pxrun-guest: "
)

// IsLocked reports whether a script has ended with LockedExit.
func IsLocked(err error) bool {
	exit, ok := errors.AsType[*transport.ExitError](err)
	return ok && exit.Exit == LockedExit
}

// Report is the state of a guest that pxrun has tried to start. It may be recorded any number of times: the engine
// turns only the changes of that state into events.
type Report struct {
	// Guest is a name such as "vm 100" or "vm 100 (web)".
	Guest string
	// Node is "" in the report of a script that runs on the guest's node.
	Node string
	// Cause says why the guest is down. It is "" if the guest is running.
	Cause string
}

// Kind implements module.Record.
func (Report) Kind() string { return "guest_start" }

// Downtime is the report as it appears in a journal. How is the kind of the downtime, even if that has ended.
func (r Report) Downtime() module.Downtime {
	stillDown := r.Cause != "" // the duration is then only a lower bound
	return module.Downtime{Guest: r.Guest, How: "stopped", Least: stillDown, Error: r.Cause}
}

// ParseReport reads a line such as "pxrun-guest: vm:100@pve1 CAUSE".
func ParseReport(line string) (r Report, ok bool) {
	rest, ok := strings.CutPrefix(line, reportPrefix)
	place, cause, _ := strings.Cut(rest, " ")
	sid, node, _ := strings.Cut(place, "@")
	return Report{Guest: strings.Replace(sid, ":", " ", 1), Node: node, Cause: strings.TrimSpace(cause)}, ok
}

// WithoutReports returns the part of a script's output that is meant for people.
func WithoutReports(output string) string {
	isReport := func(line string) bool { return strings.HasPrefix(line, reportPrefix) }
	return strings.Join(slices.DeleteFunc(strings.Split(output, "\n"), isReport), "\n")
}

// Package power has what a stop of a whole cluster leaves on its nodes: the record of what ran, and the orders by which
// each node shuts down. It performs no I/O.
package power

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// File is the record, on each node's own disk: it can be written and read without quorum.
const File = "/var/lib/pxrun/cluster-stop"

// The kinds of entries.
const (
	Stopped = "stopped" // a node took part in the stop
	Ran     = "ran"     // a guest ran: "vm:100"
	Hard    = "hard"    // a guest was stopped hard
	Onboot  = "onboot"  // a guest's onboot is turned off
	HAState = "ha"      // an HA resource is set from started to stopped
	HAOff   = "ha-off"  // a node's HA services are stopped
	Serves  = "serves"  // a guest has a role of package infra: "200=storage:tank"
	Flag    = "flag"    // a flag of Ceph is set
)

// Entry is one line of the record: "1795330134 ran vm:100 open".
type Entry struct {
	// Stop is when the stop began, in seconds since 1970.
	Stop       int64
	Kind, Name string
}

// Record maps entries to whether a start has dealt with them. Lines are only appended, and the files of all nodes are
// read together. So a second stop cannot lose what the first noted, and a node that returns late reopens nothing.
type Record map[Entry]bool

// Add reads a node's file. A line that a power failure has cut short is skipped; the other nodes have it.
func (r Record) Add(text string) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) < 4 || words[3] != "open" && words[3] != "done" {
			continue
		}
		if stop, err := strconv.ParseInt(words[0], 10, 64); err == nil {
			e := Entry{stop, words[1], words[2]}
			r[e] = r[e] || words[3] == "done"
		}
	}
}

// String is the text to append to a file.
func (r Record) String() string {
	var lines []string
	for e, done := range r {
		state := "open"
		if done {
			state = "done"
		}
		lines = append(lines, fmt.Sprintf("%d %s %s %s\n", e.Stop, e.Kind, e.Name, state))
	}
	slices.Sort(lines)
	return "\n" + strings.Join(lines, "")
}

// Pending lists the names of the open entries of a kind, sorted.
func (r Record) Pending(kind string) []string {
	names := map[string]bool{}
	for e, done := range r {
		if !done && e.Kind == kind {
			names[e.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// Has reports whether an entry is open.
func (r Record) Has(kind, name string) bool {
	for e, done := range r {
		if !done && e.Kind == kind && e.Name == name {
			return true
		}
	}
	return false
}

// Since is when the earliest stop with an open entry began, in words; "" if nothing is open.
func (r Record) Since() string {
	var stops []int64
	for e, done := range r {
		if !done {
			stops = append(stops, e.Stop)
		}
	}
	if len(stops) == 0 {
		return ""
	}
	return time.Unix(slices.Min(stops), 0).UTC().Format("2006-01-02 15:04 MST")
}

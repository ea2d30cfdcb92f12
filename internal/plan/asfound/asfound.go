// Package asfound holds the record of the guests that were running when pxrun began to work on a cluster. The verdict of a
// run compares the cluster with it (ADR 100).
package asfound

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// File exists from a run's first drain until a run succeeds. Any machine can thus continue, roll back or report.
const File = "/etc/pve/priv/pxrun-guests.json"

const format = 1

// Relevance is how long an attempt answers for its guests. Afterwards, pxrun starts only the guests that it has stopped itself.
const Relevance = 24 * time.Hour

// Record is the content of File. Times are seconds since 1970, by the nodes' clocks.
type Record struct {
	Format int `json:"format"`
	// Written is the time of the latest change.
	Written int64 `json:"written"`
	// Worked says when the work on each node began.
	Worked map[string]int64 `json:"worked,omitempty"`
	// Listed is the time up to which crashes have been reported.
	Listed int64 `json:"listed,omitempty"`
	// Guests are by ID.
	Guests map[int]Guest `json:"guests"`
}

// Guest is a guest that should run.
type Guest struct {
	// Kind is "vm" or "ct". Identity tells the guest from a later one with its ID; "" if it is not known.
	Kind     string `json:"kind"`
	Name     string `json:"name,omitempty"`
	Identity string `json:"identity,omitempty"`
	// Found is when the guest was first seen running, on Node.
	Node  string `json:"node"`
	Found int64  `json:"found"`
	// Home is the node whose drain has last decided about the guest. That drain Moves it, or Stops it with the node.
	Home  string `json:"home,omitempty"`
	Moves bool   `json:"moves,omitempty"`
	Stops bool   `json:"stops,omitempty"`
	// Counted says that the result depends on the guest, whatever becomes of Worked and of the incidents.
	Counted bool `json:"counted,omitempty"`
	MayStop bool `json:"may_stop,omitempty"`
	// Cause is why the guest has been down since Down, as seen at Judged. It outlasts the traces.
	Cause  Cause  `json:"cause,omitempty"`
	Detail string `json:"detail,omitempty"`
	Down   int64  `json:"down,omitempty"`
	Judged int64  `json:"judged,omitempty"`
	// Reported says that an unknown cause has already failed a run.
	Reported bool `json:"reported,omitempty"`
	// Retried is when pxrun started a container again that had ended unexplained.
	Retried int64 `json:"retried,omitempty"`
	// Disabled says that pxrun has disabled the guest's HA resource, which alone ends the state "error".
	Disabled bool `json:"disabled,omitempty"`
	// Inherited says that only an earlier process has seen the guest running.
	Inherited bool `json:"-"`
	// Awaited says that this process has already waited for the cause to show.
	Awaited bool `json:"-"`
}

// Cause says why a guest does not run. It is stored, and shown in JSON.
type Cause string

// The causes.
const (
	Person    Cause = "person"    // Somebody has stopped it, or has asked HA to.
	Removed   Cause = "removed"   // It no longer exists.
	PowerOff  Cause = "power_off" // It has switched itself off.
	Backup    Cause = "backup"    // A running backup will start it again.
	Busy      Cause = "busy"      // Another task is working on it.
	Pxrun     Cause = "pxrun"     // pxrun has shut it down.
	Migration Cause = "migration" // A migration has left it stopped.
	Restart   Cause = "restart"   // A reboot or HA should have started it again.
	NodeDown  Cause = "node_down" // It went down with its node.
	Crash     Cause = "crash"
	EarlyEnd  Cause = "early_end" // A container has ended soon after its start.
	Paused    Cause = "paused"    // An error has paused it.
	Offline   Cause = "offline"   // Its node does not answer.
	Unknown   Cause = "unknown"
	// Unseen marks a guest that was not seen running. Only a trace of a crash makes it count.
	Unseen Cause = "unseen"
)

// IsMeant reports whether somebody, or the guest itself, wants the guest to be down.
func (c Cause) IsMeant() bool { return c == Person || c == PowerOff || c == Removed }

// Parse reads File. It returns nil for a missing file.
func Parse(text []byte) (*Record, error) {
	if strings.TrimSpace(string(text)) == "" {
		return nil, nil
	}
	r := New()
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", File, err)
	}
	if r.Format > format {
		return nil, fmt.Errorf("%s is from a newer pxrun", File)
	}
	r = r.Clone() // A damaged file may have null for a map.
	for id, g := range r.Guests {
		g.Inherited = true
		r.Guests[id] = g
	}
	return r, nil
}

// New returns a record without guests.
func New() *Record {
	return &Record{Format: format, Worked: map[string]int64{}, Guests: map[int]Guest{}}
}

// Clone returns a copy that shares nothing.
func (r *Record) Clone() *Record {
	c := New()
	c.Written, c.Listed = r.Written, r.Listed
	maps.Copy(c.Worked, r.Worked)
	maps.Copy(c.Guests, r.Guests)
	return c
}

// IDs are those of the guests, sorted.
func (r *Record) IDs() []int { return slices.Sorted(maps.Keys(r.Guests)) }

// Running notes that a guest runs. An entry of an old attempt, or of another guest with this ID, begins anew.
func (r *Record) Running(id int, now Guest) {
	g, known := r.Guests[id]
	isOld := g.Inherited && now.Found-r.Written > int64(Relevance.Seconds())
	if !known || isOld || g.Cause == Unseen || !g.Is(now) {
		r.Guests[id] = now
		return
	}
	g.Cause, g.Detail, g.Down, g.Judged = "", "", 0, 0
	g.Inherited, g.Awaited, g.Reported, g.Disabled = false, false, false, false
	r.Guests[id] = g
}

// Is reports whether two entries with one ID are the same guest.
func (g Guest) Is(other Guest) bool {
	return g.Kind == other.Kind && (g.Identity == other.Identity || g.Identity == "" || other.Identity == "")
}

// Work notes that the work on a node begins, unless it has begun recently.
func (r *Record) Work(node string, now int64) {
	if began, known := r.Worked[node]; !known || now-began > int64(Relevance.Seconds()) {
		r.Worked[node] = now
	}
}

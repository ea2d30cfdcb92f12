package lua

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/replay"
)

// A resumed script gets the guests that it selected in its first attempt, for example with cluster():guests({tag =
// "test"}). Meanwhile, somebody may have removed that tag from guest 100, or given the ID 100 to a new guest. The
// script must not go on to change such a guest. But a difference is expected if the run caused it: a script that
// selects running guests and shuts them down must still be resumable.
//
// This file distinguishes the two cases for one guest. session.verifyGuests supplies the data.

// guestHistory has the fields of a guest (id, kind, name, status and so on) at three times.
type guestHistory struct {
	selected  map[string]Value // when the script selected the guest
	atFailure map[string]Value // when the run failed; nil if that was not recorded, as after a kill
	now       map[string]Value
	// unchangedSinceFailure means that the run has made no change since atFailure was recorded.
	unchangedSinceFailure bool
	// runChanges says what the run may have done to the guest. Direct: it ran a task or a method of the guest.
	// Possible: it did that, or ran a command on a host. Unfinished: a method failed or was interrupted.
	runChanges replay.GuestChanges
}

// difference describes why a resume must not use the guest, or returns "". filter has the conditions by which the
// script selected the guest.
func (h guestHistory) difference(filter map[string]Value) string {
	if !isSameGuest(h.selected, h.now) && !h.runReplacedGuest() {
		return fmt.Sprintf("the ID %d belonged to %s %q, and now belongs to a different guest, %s %q",
			h.now["id"], h.selected["kind"], h.selected["name"], h.now["kind"], h.now["name"])
	}
	for _, key := range keysOf(filter) {
		if key == "status" && (h.now[key] == "" || h.now[key] == "unknown") {
			continue // the status cannot be read now
		}
		if !guestMatches(h.now, map[string]Value{key: filter[key]}) && !h.runChangedField(key, filter[key]) {
			return fmt.Sprintf("guest %d no longer matches %s = %s", h.now["id"], key, Show(filter[key]))
		}
	}
	return ""
}

// runReplacedGuest reports whether the run itself accounts for the guest's new identity.
func (h guestHistory) runReplacedGuest() bool {
	if h.atFailure != nil {
		return h.runChanges.Possible && isSameGuest(h.atFailure, h.now)
	}
	// Without a record of the failure, accept only a new name that a completed change of the run can explain.
	onlyRenamed := len(identifiersOf(h.selected)) == 0 && h.selected["kind"] == h.now["kind"]
	return onlyRenamed && h.runChanges.Direct && !h.runChanges.Unfinished
}

// runChangedField reports whether the run itself accounts for a condition that the guest no longer meets.
func (h guestHistory) runChangedField(key string, want Value) bool {
	isRuntimeState := key == "status" || key == "node"
	switch {
	case h.atFailure != nil && !guestMatches(h.atFailure, map[string]Value{key: want}):
		// The field changed while the run was active.
		return h.runChanges.Possible
	case h.atFailure != nil && h.unchangedSinceFailure:
		// The field changed after the run had ended. Only a start, stop or migration can finish that late.
		return isRuntimeState && h.runChanges.Unfinished
	}
	// The time of the change is unknown. A command on a host is accepted as the cause of a new status or node only.
	if isRuntimeState {
		return h.runChanges.Possible
	}
	return h.runChanges.Direct
}

// isSameGuest compares the identifiers of two guests, or their names if one guest has no identifier.
func isSameGuest(a, b map[string]Value) bool {
	ofA, ofB := identifiersOf(a), identifiersOf(b)
	switch {
	case a["kind"] != b["kind"]:
		return false
	case len(ofA) == 0 || len(ofB) == 0:
		return a["name"] == b["name"]
	}
	return slices.ContainsFunc(ofA, func(id string) bool { return slices.Contains(ofB, id) })
}

// identifiersOf returns the UUID of a VM or the MAC addresses of a container, if they were recorded.
func identifiersOf(fields map[string]Value) []string {
	text, _ := fields[replay.GuestIdentity].(string)
	return strings.Fields(text)
}

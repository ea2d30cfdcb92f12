package lua

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/replay"
)

// guestHistory lets a resume check that a guest ID still means the guest that the script selected. It has the guest's
// fields at the selection, at the failure of the run (nil if not recorded), and now.
type guestHistory struct {
	selected, atFailure, now map[string]Value
	// unchangedSinceFailure means that the run has changed nothing since atFailure.
	unchangedSinceFailure bool
	runChanges            replay.GuestChanges
}

// difference describes why a resume must not use the guest, or returns "".
func (h guestHistory) difference(filter map[string]Value) string {
	if !isSameGuest(h.selected, h.now) && !h.runReplacedGuest() {
		return fmt.Sprintf("the ID %d belonged to %s %q, and now belongs to a different guest, %s %q",
			h.now["id"], h.selected["kind"], h.selected["name"], h.now["kind"], h.now["name"])
	}
	for _, key := range keysOf(filter) {
		if key == "status" && (h.now[key] == "" || h.now[key] == "unknown") {
			continue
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
	onlyRenamed := len(identifiersOf(h.selected)) == 0 && h.selected["kind"] == h.now["kind"]
	return onlyRenamed && h.runChanges.Direct && !h.runChanges.Unfinished
}

// runChangedField reports whether the run itself accounts for a condition that the guest no longer meets.
func (h guestHistory) runChangedField(key string, want Value) bool {
	isRuntimeState := key == "status" || key == "node"
	switch {
	case h.atFailure != nil && !guestMatches(h.atFailure, map[string]Value{key: want}):
		return h.runChanges.Possible
	case h.atFailure != nil && h.unchangedSinceFailure:
		return isRuntimeState && h.runChanges.Unfinished
	case isRuntimeState:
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

func identifiersOf(fields map[string]Value) []string {
	text, _ := fields[replay.GuestIdentity].(string)
	return strings.Fields(text)
}

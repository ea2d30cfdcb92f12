package module

import (
	"slices"
	"strings"
)

// PatchResult is what the module guest_upgrade has done to a guest.
type PatchResult string

// The results.
const (
	PatchUpdated      PatchResult = "updated"
	PatchUpToDate     PatchResult = "up to date"
	PatchSkipped      PatchResult = "skipped"
	PatchNotAttempted PatchResult = "not attempted"
	PatchRolledBack   PatchResult = "rolled back"
	PatchFailed       PatchResult = "failed"
)

// PatchedGuest is a journal entry (Record) with the result of one guest.
type PatchedGuest struct {
	// Guest is a name such as "ct 200 (web)".
	Guest  string      `json:"guest"`
	Result PatchResult `json:"result"`
	Detail string      `json:"detail,omitempty"`
}

// Kind implements Record.
func (PatchedGuest) Kind() string { return "guest_patched" }

// AddTo returns the rows with r in place of the guest's earlier row. An updated guest keeps its row if a later check has no work for it.
func (r PatchedGuest) AddTo(rows []PatchedGuest) []PatchedGuest {
	i := slices.IndexFunc(rows, func(earlier PatchedGuest) bool { return earlier.Guest == r.Guest })
	if i < 0 {
		return append(rows, r)
	}
	if hasNoWork := r.Result == PatchUpToDate || r.Result == PatchSkipped; !hasNoWork || rows[i].Result != PatchUpdated {
		rows[i] = r
	}
	return rows
}

func (r PatchedGuest) String() string {
	return strings.TrimSuffix(r.Guest+": "+string(r.Result)+", "+r.Detail, ", ")
}

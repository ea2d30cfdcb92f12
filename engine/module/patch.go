package module

import (
	"slices"
	"strings"
)

// PatchResult is what patching has done to a guest or another host.
type PatchResult string

// The results.
const (
	PatchUpdated      PatchResult = "updated"
	PatchUpToDate     PatchResult = "up to date"
	PatchSkipped      PatchResult = "skipped"
	PatchNotPatched   PatchResult = "not patched"
	PatchNotAttempted PatchResult = "not attempted"
	PatchRolledBack   PatchResult = "rolled back"
	PatchFailed       PatchResult = "failed"
)

// PatchedGuest is a journal entry (Record) with the result of one machine.
type PatchedGuest struct {
	// Guest is a name such as "ct 200 (web)", or the name of a host.
	Guest  string      `json:"guest"`
	Result PatchResult `json:"result"`
	// Detail says the rest in one line: the count of packages, what is held, outdated services, or the cause of a failure.
	Detail string   `json:"detail,omitempty"`
	Tags   []string `json:"tags,omitempty"`
	// Problem names the reason for PatchNotPatched. If the site has Accepted it, the row counts as a success.
	Problem  string `json:"problem,omitempty"`
	Accepted bool   `json:"accepted,omitempty"`
	// NeedsReboot says that the updates take effect only after a reboot.
	NeedsReboot bool `json:"needs_reboot,omitempty"`
	// Packages are those that the run has installed.
	Packages []PatchedPackage `json:"packages,omitempty"`
}

// PatchedPackage is one installed update. From is "" for a new package.
type PatchedPackage struct {
	Name string `json:"name"`
	From string `json:"from,omitempty"`
	To   string `json:"to"`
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

// Package guestpatch defines how the module guest_upgrade reports its guests to summaries and notifications.
package guestpatch

import (
	"slices"
	"strings"
)

// Result is what has become of a guest.
type Result string

// The results.
const (
	Updated      Result = "updated"
	UpToDate     Result = "up to date"
	Skipped      Result = "skipped"
	NotAttempted Result = "not attempted"
	RolledBack   Result = "rolled back"
	Failed       Result = "failed"
)

// Row is a journal entry (module.Record) with the result of one guest.
type Row struct {
	// Guest is a name such as "ct 200 (web)".
	Guest  string `json:"guest"`
	Result Result `json:"result"`
	Detail string `json:"detail,omitempty"`
}

// Kind implements module.Record.
func (Row) Kind() string { return "guest_patched" }

// AddTo returns the rows with r in place of the guest's earlier row. An updated guest keeps its row if a later check has no work for it.
func (r Row) AddTo(rows []Row) []Row {
	i := slices.IndexFunc(rows, func(earlier Row) bool { return earlier.Guest == r.Guest })
	if i < 0 {
		return append(rows, r)
	}
	if hasNoWork := r.Result == UpToDate || r.Result == Skipped; !hasNoWork || rows[i].Result != Updated {
		rows[i] = r
	}
	return rows
}

func (r Row) String() string {
	return strings.TrimSuffix(r.Guest+": "+string(r.Result)+", "+r.Detail, ", ")
}

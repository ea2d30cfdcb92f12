package schedule

import (
	"encoding/json"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// approvedPrefix marks internal board entries. No schedule can have a name with this prefix.
const approvedPrefix = "approved@"

// Approved returns the hash of each cluster's settings at the last approved start of a first-wave schedule. It returns
// nil after a manual start, and for boards of earlier releases. The hashes are stored in the pause of an internal
// entry, which older releases preserve; see SetDrift.
func (b *Board) Approved(name string) map[string]string {
	e := b.Schedules[approvedPrefix+name]
	if e == nil || e.Pause == nil {
		return nil
	}
	settings := map[string]string{}
	_ = json.Unmarshal([]byte(e.Pause.Reason), &settings) // a damaged record approves nothing
	return settings
}

// SetApproved stores the hashes, or removes them if settings is nil.
func (b *Board) SetApproved(name string, settings map[string]string) {
	delete(b.Schedules, approvedPrefix+name)
	if text, err := json.Marshal(settings); err == nil && settings != nil {
		b.Entry(approvedPrefix + name).Pause = &Pause{Reason: string(text)}
	}
}

// ApprovalHold keeps a cluster from starting with settings that no approval of the first wave covers.
func (r Rollout) ApprovalHold(m Member, settings string) Hold {
	approvals := lists.Filter(r, func(o Member) bool { return r.InFirstWave(o) && o.Approved != nil })
	covers := func(o Member) bool { return o.Approved[m.Cluster] == settings }
	if len(approvals) == 0 || slices.ContainsFunc(approvals, covers) {
		return Hold{}
	}
	reason := "the settings of cluster " + m.Cluster + " have changed since the approval"
	return Hold{Cause: Unapproved, Reason: reason, Blocker: m.Schedule, Blocked: m.Schedule}
}

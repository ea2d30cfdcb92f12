package schedule

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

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

package health

import (
	"github.com/pxrun/pxrun/internal/pve/oldcode"
)

// oldCode reports the services and VMs that run replaced code. u.Nodes are those of the snapshot.
func (u *Maintenance) oldCode(s Snapshot) {
	byNode := map[string]oldcode.Processes{}
	for i, n := range s.Nodes {
		old, err := oldcode.Of(n.answers)
		if err != nil {
			u.unreadable(n, oldcode.Check, "the list of outdated processes", err, oldcode.Look)
			continue
		}
		u.Nodes[i].OldCode = &OldCode{Processes: old}
		if n.unfinished().String() == "" { // nothing is restarted in the middle of an installation
			byNode[n.Host] = old
		}
	}
	betweenReleases := s.cephUpgrade().To != ""
	for _, f := range oldcode.Findings(byNode) {
		if !betweenReleases || f.Subject != string(oldcode.Ceph) { // ceph_upgrade has its own finding
			u.Findings = append(u.Findings, f)
		}
	}
}

// OldCode is what runs replaced code on a node.
type OldCode struct {
	Processes oldcode.Processes `json:"processes,omitempty"`
}

package health

import (
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/oldcode"
)

// oldCode reports the services and VMs that run replaced code. u.Nodes are those of the snapshot.
func (u *Upkeep) oldCode(s Snapshot) {
	byNode := map[string]oldcode.Processes{}
	siteNodes := 0
	for i, n := range s.Nodes {
		old, err := oldcode.Of(n.answers)
		if err != nil {
			u.unreadable(n, oldcode.Check, "the list of outdated processes", err, oldcode.Look)
			continue
		}
		siteNodes = max(siteNodes, n.siteNodes())
		u.Nodes[i].OldCode = &OldCode{Processes: old}
		if n.unfinished().String() == "" { // nothing is restarted in the middle of an installation
			byNode[n.Host] = old
		}
	}
	betweenReleases := s.cephUpgrade().To != ""
	for _, f := range oldcode.Findings(byNode, siteNodes) {
		if !betweenReleases || f.Subject != string(oldcode.Ceph) { // ceph_upgrade has its own finding
			u.Findings = append(u.Findings, f)
		}
	}
}

// siteNodes counts the members of the node's cluster; 0 if that is not known.
func (n Node) siteNodes() int {
	switch {
	case n.Conf != nil:
		return len(n.Conf.Nodes)
	case pve.Single([]pve.NodeState{n.NodeState}):
		return 1
	}
	return 0
}

// OldCode is what runs replaced code on a node.
type OldCode struct {
	Processes oldcode.Processes `json:"processes,omitempty"`
}

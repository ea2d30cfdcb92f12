package storage

import (
	"slices"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
)

func (n *Node) managesMultipath() bool { return n.n.Release().Has("pve-manager", "9.2.34") }

// syncMultipath maps the LUNs that multipath.cfg and the iSCSI storages ask for (pve-storage, Multipath/Generator.pm). The lab's
// LUNs belong to no target, so a storage asks for all of them. Overrides and aliases are not simulated.
func (n *Node) syncMultipath() {
	m := n.n.Machine()
	if _, installed := m.Installed("multipath-tools"); !installed || n.mapLUNs == nil || !n.managesMultipath() {
		return
	}
	text, _ := m.FS.ReadFile("/etc/pve/multipath.cfg") // none is fine
	var wwids []string
	for _, entry := range pvetool.ParseSections(string(text)) {
		if pvecfg.Allowed(entry, n.name) {
			wwids = append(wwids, entry.ID)
		}
	}
	n.mapLUNs(wwids, slices.ContainsFunc(readConfig(m.FS.View).entries, func(s pvetool.Section) bool {
		return s.Values["managed-multipath"] == "1" && pvecfg.Usable(s, n.name) == nil
	}))
}

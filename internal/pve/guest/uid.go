package guest

import (
	"fmt"

	"github.com/pxrun/pxrun/internal/pve"
)

// From pve-manager 9.2.33 on, each write of a guest's config adds a uid to its option meta. Such a node sends no guest with a uid
// to an older node, which would drop all of meta (pve-guest-common, GuestIdentity.pm).
const uidSince = "9.2.33"

// DropsUID reports whether a node with these versions gives guests a uid, and one with the versions to cannot read it.
func (v Versions) DropsUID(to Versions) bool {
	return v.Manager != "" && !before(v.Manager, uidSince) && to.Manager != "" && pve.CompareVersions(to.Manager, uidSince) < 0
}

// DropsUID is Versions.DropsUID for two nodes. It is false unless both were asked.
func (s *Site) DropsUID(from, to string) bool {
	return s.Nodes[from] != nil && s.Nodes[to] != nil && s.Nodes[from].Versions().DropsUID(s.Nodes[to].Versions())
}

func (d *decision) uid() {
	from, to := d.s.Nodes[d.g.Node], d.s.Nodes[d.to]
	if from == nil || to == nil || !d.versions(d.g.Node, from).DropsUID(d.versions(d.to, to)) {
		return
	}
	found, _ := d.s.Guest(d.g.ID)
	hasUID := d.g.HasUID || found.Node != d.g.Node // A simulation has moved it, and its arrival is a write.
	older := fmt.Sprintf("%s runs a pve-manager before %s, and Proxmox VE sends no guest with a uid there", d.to, uidSince)
	switch {
	case d.g.Kind == CT && d.running && len(d.g.Pending) > 0:
		d.no(OlderTarget, "the container's pending changes give it a uid as it stops; "+older, "a container without pending changes",
			fmt.Sprintf("pct pending %d", d.g.ID), fmt.Sprintf("apply the changes with pct reboot %d, or upgrade %s first", d.g.ID, d.to))
	case hasUID && !d.o.Returning && !d.o.RemovesUID:
		d.no(OlderTarget, older, "a target with pve-manager "+uidSince+" or later", d.show()+"; pveversion", "upgrade "+d.to+" first")
	case hasUID:
		d.note(OlderTarget, "the migration first removes its uid, which "+d.to+" cannot read")
	}
}

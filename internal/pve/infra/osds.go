package infra

import (
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// A guest with Ceph OSDs is a storage server, but storage.cfg does not name it. Probe finds the hosts of OSDs among the
// node's TCP connections, which needs no key and no answer from Ceph.

// osdRoles are the storages that the guest at an OSD's location may serve. A connection does not show its Ceph cluster, so
// all of the node's clusters count, except those that hold the guest's own disks.
func (l Location) osdRoles(site *guest.Site, g guest.Guest) (roles []Role) {
	candidates := lists.Filter(site.Storages, l.mayHaveOSDsOf)
	for _, c := range candidates {
		inSameCeph := func(other config.Section) bool { return other.Values["monhost"] == c.Values["monhost"] }
		if used := usedAmong(lists.Filter(candidates, inSameCeph), g, false); len(used) == 0 {
			roles = append(roles, storagePrefix+Role(c.ID))
		}
	}
	return roles
}

func (l Location) mayHaveOSDsOf(c config.Section) bool {
	return (c.Type == "rbd" || c.Type == "cephfs") && storage.EnabledOn(c, l.node)
}

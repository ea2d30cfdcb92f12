package infra

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// A guest with Ceph OSDs is a storage server, but storage.cfg does not name it. For an external Ceph cluster, Probe finds
// the hosts of OSDs among the node's TCP connections. The nodes' own Ceph reports the names of these hosts.

// OwnOSDLocations takes the host names of the OSDs of the nodes' own Ceph, and returns the hosts that may be guests.
func OwnOSDLocations(site *guest.Site, hosts []string) (all []Location) {
	nodes := lists.Map(site.Names(), firstLabel)
	for _, host := range hosts {
		if host != "" && !slices.Contains(nodes, firstLabel(host)) {
			all = lists.AppendNew(all, Location{kind: ownOSDKind, host: host})
		}
	}
	return all
}

// osdRoles are the storages that the guest at an OSD's location may serve. A connection does not show its Ceph cluster, so
// all external clusters count, except those that hold the guest's own disks.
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
	if c.Values["monhost"] != "" {
		return l.kind == externalOSDKind && isEnabledOn(c, l.node)
	}
	return l.kind == ownOSDKind && (c.Type == "rbd" || c.Type == "cephfs")
}

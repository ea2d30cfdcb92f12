package drainrecord

import (
	"maps"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
)

// OrderServers returns the running servers and those of drain records, which cannot be found while they are stopped.
// It changes the start order in site, so that each server precedes its clients.
func OrderServers(site *guest.Site, running infra.Roles, records ...*Record) infra.Servers {
	roles := infra.Roles{}
	maps.Copy(roles, running)
	for _, r := range records {
		for _, server := range r.Servers() {
			if g, exists := lists.Find(site.Guests, func(g guest.Guest) bool { return g.SID() == server.SID }); exists {
				roles.Add(g.ID, server.Serves...)
			}
		}
	}
	servers := infra.New(site, roles)
	servers.AdjustStartOrder()
	return servers
}

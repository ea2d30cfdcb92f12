package infra

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve/guest"
)

// AdjustStartOrder moves each server of the site ahead of its first client in the start order. A configured order that is right stays.
func (s Servers) AdjustStartOrder() {
	var servers []*guest.Guest
	for i := range s.site.Guests {
		g := &s.site.Guests[i]
		g.Startup = g.Startup.Configured()
		if len(s.Roles[g.ID]) > 0 && !s.Circular(*g) {
			servers = append(servers, g)
		}
	}
	for range servers { // each pass settles one more link of a chain
		for _, server := range servers {
			for _, client := range s.site.Guests {
				if s.precedes(*server, client) && server.Startup.Compare(client.Startup) >= 0 {
					server.Startup = server.Startup.AheadOf(client.Startup)
				}
			}
		}
	}
}

// precedes takes all ordinary guests for clients of the network and of the quorum, unless the admin has set an order.
func (s Servers) precedes(server, client guest.Guest) bool {
	general := s.Has(server.ID, Gateway, DNS, QDevice) && !server.Startup.Ordered
	return s.NeedsToStart(client, server.ID) || (general && len(s.Roles[client.ID]) == 0)
}

// Circular reports whether a server needs itself for its start.
func (s Servers) Circular(server guest.Guest) bool {
	return slices.Contains(s.NeededBy(server), server.ID)
}

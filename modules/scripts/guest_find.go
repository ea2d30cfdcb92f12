package scripts

import (
	"context"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/lua"
)

// FindGuests implements lua.GuestFinder. It asks the first node that can be reached, and leaves every other failure to Guests.
func (c *cluster) FindGuests(ctx context.Context, which lua.Value) (found []map[string]lua.Value) {
	for _, node := range c.wanted.Nodes {
		conn, err := c.connect(ctx, node)
		if err != nil {
			continue
		}
		var ids []int
		if name, isText := which.(string); isText {
			if ids, err = guest.ReadNamed(ctx, conn, name); err != nil {
				return nil
			}
		}
		if id, err := strconv.Atoi(lua.Show(which)); err == nil {
			ids = lists.AppendNew(ids, id)
		}
		for _, id := range ids {
			g, online, err := guest.ReadListed(ctx, node, conn, id)
			if err != nil {
				return nil
			}
			if c.live && online {
				g.Status = c.liveStatus(ctx, g)
			}
			found = append(found, toldWithIdentity(g))
		}
		break
	}
	return found
}

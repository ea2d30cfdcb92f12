package scripts

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// In parallel(), nobody knows what the other items will do. So a server with running clients lets them go first, and so does a guest
// whose storage is offline. This only orders the calls: the change itself refuses or fails if the obstacle remains.

const (
	otherItemsWithin = time.Hour
	storageWithin    = 5 * time.Minute // A NAS has to boot.
)

// awaitOtherItems precedes a change that is necessary.
func (g *scriptGuest) awaitOtherItems(ctx context.Context, op guest.Operation, d guest.Detail) {
	giveWay := lua.GiveWayOf(ctx)
	if giveWay == nil || g.c.target == nil {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, otherItemsWithin)
	defer cancel()
	switch op.(type) {
	case guest.Shutdown:
		for again := d.Running(); again; {
			again = g.hasClients(ctx, d) && giveWay(bounded)
		}
	case guest.Start:
		online := func(ctx context.Context) error { return g.checkStorages(transport.Afresh(ctx), d) }
		if g.c.preview == nil && online(ctx) != nil {
			giveWay(bounded)
			_ = g.c.target.WaitFor(ctx, module.Condition{
				Name: "the storages of " + d.String() + " are online", Timeout: storageWithin, Every: 10 * time.Second, Check: online,
			})
		}
	}
}

// hasClients reports whether a running guest depends on d. A preview omits those that it has stopped.
func (g *scriptGuest) hasClients(ctx context.Context, d guest.Detail) bool {
	q := g.inquiry(d.Guest)
	if g.c.preview == nil {
		return len(q.Clients(transport.Afresh(ctx))) > 0
	}
	q.Readings = gates.SharedReadings(g.c.target)
	return slices.ContainsFunc(q.Clients(ctx), func(client guest.Guest) bool {
		planned, err := (&scriptGuest{c: g.c, id: client.ID, fields: told(client)}).read(ctx)
		return err != nil || planned.Running()
	})
}

// checkStorages fails if the guest's node reports that the storage of one of its disks is inactive.
func (g *scriptGuest) checkStorages(ctx context.Context, d guest.Detail) error {
	var asked []string
	for _, v := range d.Volumes {
		if v.Storage == "" || v.Unused || v.Detached || slices.Contains(asked, v.Storage) {
			continue
		}
		asked = append(asked, v.Storage)
		answer, _ := g.c.API(ctx, fmt.Sprintf("/nodes/%s/storage/%s/status", d.Node, v.Storage), nil) // The start reports other errors.
		if status, _ := answer.(map[string]any); status["active"] == 0.0 || status["active"] == false {
			return fmt.Errorf("the storage %s is not online on %s", v.Storage, d.Node)
		}
	}
	return nil
}

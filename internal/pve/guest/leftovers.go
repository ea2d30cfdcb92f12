package guest

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const listVolumesWithin = 20 * time.Second

// ListVolumes returns the IDs of the volumes that a storage has on a node. The filter may be nil.
func ListVolumes(ctx context.Context, connect func(context.Context, string) (transport.Conn, error), node, id string, filter url.Values) ([]string, error) {
	conn, err := connect(ctx, node)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listVolumesWithin)
	defer cancel()
	type volume struct{ Volid string }
	var volumes []volume
	err = api.Do(ctx, conn, api.Get(api.Join("/nodes", node, "storage", id, "content"), filter), &volumes)
	return lists.Map(volumes, func(v volume) string { return v.Volid }), err
}

// keepsName reports whether a migration fails if the target has a volume of that name. Disks get another name instead
// (qemu-server 9.2.6, QemuMigrate.pm, sync_offline_local_volumes).
func (v Volume) keepsName() bool { return v.CloudInit || v.Key == "vmstate" }

// ReadLeftovers fills Leftovers for some guests. A failover leaves such a volume on the old node. Only the local storages
// of these volumes are listed, and a listing that fails proves nothing.
func (s *Site) ReadLeftovers(ctx context.Context, connect func(context.Context, string) (transport.Conn, error), guests []Guest) {
	type place struct{ node, storage string }
	var places []place
	wanted := map[place][]string{}
	for _, g := range guests {
		for _, v := range lists.Filter(g.Volumes, Volume.keepsName) {
			section, there := config.FindSection(s.Storages, v.Storage)
			if !there || !storage.NodeLocal(section) || g.Lock != "" { // A migration may be making the copy.
				continue
			}
			for name, n := range s.Nodes {
				if at := (place{name, v.Storage}); name != g.Node && n.Err == nil && storage.EnabledOn(section, name) {
					places, wanted[at] = lists.AppendNew(places, at), append(wanted[at], v.File)
				}
			}
		}
	}
	found := wait.All(places, 64, func(at place) []string {
		listed, _ := ListVolumes(ctx, connect, at.node, at.storage, nil)
		return lists.Filter(wanted[at], func(volume string) bool { return slices.Contains(listed, volume) })
	})
	s.Leftovers = map[string][]string{}
	for i, at := range places {
		s.Leftovers[at.node] = append(s.Leftovers[at.node], found[i]...)
	}
}

func (d *decision) checkLeftover(v Volume) {
	if slices.Contains(d.s.Leftovers[d.to], v.File) {
		d.no(LeftoverVolume, fmt.Sprintf("%s has a leftover volume %s, which a migration neither replaces nor renames", d.to, v.File),
			"a target without that volume", fmt.Sprintf("on %s: pvesm list %s --vmid %d", d.to, v.Storage, d.g.ID),
			fmt.Sprintf("remove the leftover; on %s: pvesm free %s", d.to, v.File))
	}
}

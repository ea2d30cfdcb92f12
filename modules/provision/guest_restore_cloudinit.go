package provision

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

var cloudInitVolume = lazy.Compile(`[:/]vm-\d+-cloudinit(\.\w+)?$`)

// staleDrives are the cloud-init drives that a lost VM has left where it gets its new one. A restore gives that
// the same name, and fails if it is taken (qemu-server 9.2.6, QemuServer.pm, restore_allocate_devices).
func (p *planning) staleDrives(r *restoration) (volumes []string) {
	i := slices.IndexFunc(r.guest.Volumes, func(v guest.Volume) bool { return v.CloudInit })
	if i < 0 || !p.restore.recovery {
		return nil
	}
	found, _ := p.find(slices.DeleteFunc(p.shelves("images"), func(at shelf) bool { // else the restore tells
		elsewhere := at.node != "" && at.node != r.guest.Node
		return elsewhere || at.name != r.guest.Volumes[i].Storage
	}))
	for _, e := range found {
		if cloudInitVolume.MatchString(e.Volid) {
			p.warnOnce(fmt.Sprintf("the restore of %s replaces its old cloud-init drive %s", r.guest, e.Volid))
			volumes = append(volumes, e.Volid)
		}
	}
	return volumes
}

// freeDrive removes the volume $2, unless a VM has the ID $1 by now. The volume may be gone already; if it stays, the
// restore says so.
const freeDrive = `for f in /etc/pve/nodes/*/qemu-server/"$1".conf; do [ -e "$f" ] || pvesm free "$2" || :; done`

func (n restoreNote) freeStaleDrives(ctx context.Context, t module.Target) error {
	for _, volume := range n.staleDrives {
		free := transport.Command{Script: freeDrive, Argv: []string{strconv.Itoa(n.Guest), volume}}
		if _, err := members.Run(ctx, t, n.Node, "remove "+volume, free); err != nil {
			return err
		}
	}
	return nil
}

package provision

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// appendedDrives are CD-ROM drives that Proxmox VE appends to the boot order, and the order as it was.
type appendedDrives struct {
	options []string
	order   string
}

// withoutAppended takes such drives out of an edit.
func withoutAppended(edit guestconf.Edit) (rest guestconf.Edit, d appendedDrives) {
	if len(edit.Appended) == 0 {
		return edit, d
	}
	rest, d.order = edit, edit.Then["boot"]
	rest.Set, rest.Then = maps.Clone(edit.Set), maps.Clone(edit.Then)
	for _, key := range edit.Appended {
		d.options = append(d.options, "--"+key, edit.Set[key])
		delete(rest.Set, key)
	}
	delete(rest.Then, "boot")
	return rest, d
}

// write sets the drives and restores the order in one job: after a cut between the two, no run would know the order.
func (d appendedDrives) write(ctx context.Context, t module.Target, g guest.Guest, digest string) error {
	if len(d.options) == 0 {
		return nil
	}
	id := strconv.Itoa(g.ID)
	c := transport.Command{
		Script:  `id=$1 order=$2; shift 2; qm set "$id" "$@" && qm set "$id" --boot "$order"`,
		Argv:    append([]string{id, d.order}, d.options...),
		Mutates: true,
	}
	if digest != "" {
		c.Argv = append(c.Argv, "--digest", digest)
	}
	return members.WhileLocked(ctx, t, g.Node+": qm set "+id, func() error {
		r, err := t.Detach(ctx, g.Node, module.Job{Name: "cdrom-" + id, Command: c, Timeout: 5 * time.Minute})
		if err := cmp.Or(err, r.Err(c)); err != nil {
			return fmt.Errorf("cannot set the CD-ROM drives of %s: %w", g, err)
		}
		return nil
	})
}

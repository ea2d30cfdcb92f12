package storage

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/applied"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The properties of a new ZFS pool whose task does not set them.
const (
	defaultAshift      = 12
	defaultCompression = "on"
)

func (v *verdict) recordName() string { return "zpool-" + v.host + "~" + v.args.Pool }

func poolArguments(pool string, ashift int, compression string) (sector, compress applied.Argument) {
	sector = applied.Argument{Name: "ashift", Fix: "restore the old value, or create another pool and move the data"}
	if ashift != 0 {
		sector.Value = strconv.Itoa(ashift)
	}
	return sector, applied.Argument{Name: "compression", Value: compression, Fix: fmt.Sprintf("run: zfs set compression=%s %s", compression, pool)}
}

// recordCreation records the properties of a new ZFS pool. A node can get its pools before it has a quorum, so a failure
// is only a warning.
func (v *verdict) recordCreation(ctx context.Context, t module.Target) {
	a := v.args
	ashift, compression := poolArguments(a.Pool, cmp.Or(a.Ashift, defaultAshift), cmp.Or(a.Compression, defaultCompression))
	if err := applied.Created(v.recordName(), ashift, compression).Write(ctx, t, v.host); err != nil {
		t.Warn(v.host, fmt.Sprintf("cannot record the arguments of %s (the next apply tries again): %v", a.gate(), err))
	}
}

// reviewCreation reports edits of the properties of an existing ZFS pool. The pool alone cannot show an edit, because a
// zfs_dataset task or an admin may have changed its compression.
func (v *verdict) reviewCreation(ctx context.Context, t module.Target) error {
	a := v.args
	if a.Ashift == 0 && a.Compression == "" {
		return nil
	}
	r, err := applied.Read(ctx, t, v.host, v.recordName())
	if err != nil {
		return err
	}
	ashift, compression := poolArguments(a.Pool, a.Ashift, a.Compression)
	if r.Compare(compression) == applied.Edited {
		have, err := members.Exec(ctx, t, v.host, transport.Command{Argv: []string{"zfs", "get", "-H", "-o", "value", "compression", a.Pool}})
		if err != nil {
			return err
		}
		compression.InEffect = have.Out() == a.Compression
	}
	r.Review(t, a.gate(), v.host, ashift, compression).WriteAfterRun(t, v.host)
	return nil
}

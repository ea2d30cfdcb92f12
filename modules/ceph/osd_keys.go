package ceph

import (
	"context"
	_ "embed"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/keycopy"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// exportFolder holds keys in memory between the monitors' store and their copy.
const exportFolder = "/run/pxrun-osd-keys"

// exportScript writes entries of the monitors' store to files. Parameters: pairs of entry and file.
//
//go:embed osd_keys_export.sh
var exportScript string

// guardKeys lets a change that removes OSDs copy the keys of the encrypted ones first, and refuses it without the
// permission that an argument gives. ceph osd purge deletes a key, and pveceph erases the header that the key opens.
func (w *world) guardKeys(c module.Change, argument string, permitted bool, osds ...ceph.OSD) module.Change {
	var lost []keycopy.Key
	discard := []string{"rm", "-f"}
	export := transport.Command{
		Script:  shellfile.Fill(exportScript, "folder", exportFolder, "ceph", ceph.Program),
		Mutates: true, Timeout: daemonTimeout,
	}
	for _, o := range osds {
		if !w.Encrypted(o) {
			continue
		}
		name := fmt.Sprint("osd.", o.ID)
		key := keycopy.Key{Name: "the encryption key of " + name, Path: exportFolder + "/" + name + "-" + o.UUID + ".luks"}
		lost = append(lost, key)
		export.Argv = append(export.Argv, o.KeyName(), key.Path)
		discard = append(discard, key.Path)
		if !permitted {
			refusal := w.refuse("", "remove "+name, "this change would delete "+key.Name,
				"permission to delete the key, because the disk cannot be read without the key", "ceph config-key exists "+o.KeyName(), "")
			module.Offer(refusal, permit.Set(argument, true).Then(", which keeps a copy in "+keycopy.ClusterFolder))
		}
	}
	if len(lost) == 0 {
		return c
	}
	keycopy.Guard(&c, keycopy.ClusterFolder, lost...)
	copyAndRemove := c.Apply
	c.Apply = func(ctx context.Context, t module.Target) error {
		_, err := members.Run(ctx, t, c.Host, "read the keys of encrypted OSDs", export)
		if err == nil {
			err = copyAndRemove(ctx, t)
		}
		return errors.Join(err, run(ctx, t, c.Host, discard...))
	}
	return c
}

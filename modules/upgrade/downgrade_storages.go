package upgrade

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// refuseMisreadStorages keeps a rollback from taking storages away from the guests that use them.
func (plan rollback) refuseMisreadStorages(ctx context.Context, t module.Target) (out module.Refusals) {
	host := t.Host().Name
	manager, _ := plan.Packages.Find("pve-manager")
	from, to := map[string]string{"pve-manager": manager.From}, map[string]string{"pve-manager": manager.To}
	if !storage.VolumeTypes.In(from) || storage.NVMeOF.In(to) {
		return nil
	}
	// A broken /etc/pve must not prevent the rollback that repairs it.
	r, _ := members.Try(ctx, t, host, transport.Command{Script: frame.ReadIfPresent, Argv: []string{string(pve.StorageFile)}, Timeout: askTimeout})
	for _, s := range storage.ParseStorages(r.Stdout) {
		if what, fix := storage.Misread(s, from, to); what != "" {
			out = append(out, &module.Refusal{
				Host: host, Gate: rollbackGate, Saw: fmt.Sprintf("storage %s has %s, which pve-manager %s cannot read", s.ID, what, manager.To),
				Want: "storages that the older version can use", Look: "cat " + string(pve.StorageFile), Fix: fix,
			})
		}
	}
	return out
}

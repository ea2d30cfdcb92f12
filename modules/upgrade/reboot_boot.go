package upgrade

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/lazy"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// planNextBoot refuses, in the plan, a node that would not come back as it is. While a block is carried out, the
// check is left to the moment before the node goes down.
func planNextBoot(ctx context.Context, t module.Target, host string, decided map[string]string) module.Refusals {
	repaired := slices.ContainsFunc(t.Planned(), func(p module.Planned) bool { return p.Module == "boot_ready" && p.Host == host })
	if repaired || module.Performing(t) && t.Block() != nil {
		return nil
	}
	return gates.NextBoot(ctx, t, host, decided, aheadOf(t.Planned(), host))
}

// aheadOf is what planned changes will install on a host.
func aheadOf(planned []module.Planned, host string) (ahead boot.Ahead) {
	for _, p := range planned {
		if !installsPackages(p) || p.Host != host {
			continue
		}
		ahead.Packages = true
		versions, _ := p.After.(map[string]any)
		for name := range versions {
			ahead.Grub = ahead.Grub || strings.HasPrefix(name, "grub-")
			ahead.Kernel = ahead.Kernel || kernelPackage.MatchString(name)
		}
	}
	return ahead
}

var kernelPackage = lazy.Compile(`^(proxmox|pve)-kernel-[0-9]`)

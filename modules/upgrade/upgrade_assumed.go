package upgrade

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

var _ readiness.Assumer = (*upgradeArgs)(nil)

// assumedKernel matches kernelPackage, and is not a real package.
const assumedKernel = "proxmox-kernel-0"

// AssumeKernelUpdate implements readiness.Assumer.
func (*upgradeArgs) AssumeKernelUpdate(host string) []module.Change {
	c := module.Change{
		ID: host + "/" + Job, Host: host, Action: module.Update, Summary: "install a new kernel",
		Intent: forecast.Packages{assumedKernel: "0"},
		Apply:  func(context.Context, module.Target) error { return errors.New("an assumed update cannot be applied") },
	}
	forecast.Add(&c, packages.Demand{Reboot: []string{"a new kernel"}})
	return []module.Change{c}
}

// HeldPackages implements readiness.Assumer.
func (a *upgradeArgs) HeldPackages() []string { return a.Hold }

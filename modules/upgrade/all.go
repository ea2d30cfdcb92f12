// Package upgrade has the modules of a rolling upgrade: fetch and install packages, clear a node, restart it, prove it well and
// give it back. Those that stop and start a whole cluster share their parts. Each is usable alone.
package upgrade

import (
	"os"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/infra"
)

// All returns the modules of this package.
func All() []module.Module { return AllOn(os.ReadFile) }

// AllOn is All for a pxrun whose own machine has the files that read gives.
func AllOn(read func(name string) ([]byte, error)) []module.Module {
	ownMachine := func() string { return strings.Join(infra.ControllerIDs(read), " ") }
	return []module.Module{
		drain(ownBootID(read), ownMachine), handover(), nodeHealthy(), packagesDownload(), release(), guestsRunning(),
		upgradeCheck(), upgradePackages(), majorDownload(), majorInstall(), reboot(ownBootID(read)),
		powerOff(ownBootID(read), ownMachine), powerOn(), powerRestore(), downgrade(),
		oldCode(), oldCodeRestart(), hostUpgradeModule(ownBootID(read)),
	}
}

package infra

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/installing"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A package manager that pxrun has started outlives a run that is killed. A stop would leave its packages half installed.

// InstallationProbe asks a machine for such a package manager. installing.ParseOwn reads the answer.
func InstallationProbe() transport.Command {
	return transport.Command{Script: installing.OwnScript(), Timeout: 20 * time.Second, Quiet: true}
}

// StopProbe is InstallationProbe and MachineProbe in one command.
func StopProbe() transport.Command {
	c := MachineProbe()
	c.Script = installing.OwnScript() + c.Script
	return c
}

// WithInstallation adds an installation that is running in the machine, unless its name is "".
func (m Machine) WithInstallation(name string) Machine { return m.withInstallationIn(m, name) }

// WithGuestInstallation is WithInstallation for a guest that goes down with the machine.
func (m Machine) WithGuestInstallation(g guest.Guest, name string) Machine {
	return m.withInstallationIn(GuestMachine(m.Cluster, g, nil), name)
}

func (m Machine) withInstallationIn(place Machine, name string) Machine {
	if name == "" {
		return m
	}
	h := place.busy("installation", "is still installing packages for pxrun ("+name+")", "ps -ef, in "+place.Label)
	h.Want, h.Fix = "no running package manager", "wait until the installation has finished, and try again"
	m.installations = append(slices.Clip(m.installations), h)
	return m
}

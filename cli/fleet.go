package cli

import (
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/spf13/cobra"
)

// fleetConfig gives a fleet this command's controller, and lets it start this program for runs and, with tick, for schedules.
func (a *app) fleetConfig(cmd *cobra.Command, sites controller.Request, network networkOptions, tick bool) fleet.Config {
	a.InTerminal = false // nobody watches a server's terminal
	cfg := fleet.Config{Sites: sites, Controller: a.controller(network)}
	if a.Spawn == nil || a.practice != nil {
		return cfg
	}
	cfg.Start = background.Launcher{Flags: workerFlags(cmd.Flags()), Environ: a.Environ}.Start
	if tick {
		cfg.Spawn = func(site controller.Request, schedule, log string) (func() error, error) {
			return a.Spawn(append([]string{"schedule", "work", schedule}, a.siteFlags(site)...), log)
		}
	}
	return cfg
}

// siteFlags make another process read the same site and state folder.
func (a *app) siteFlags(site controller.Request) (flags []string) {
	add := func(flag string, values ...string) {
		for _, v := range values {
			flags = append(flags, flag, v)
		}
	}
	add("-i", site.Files...)
	add("--var-file", site.VarFiles...)
	add("--var", site.Vars...)
	if a.global.stateDir != "" {
		add("--state-dir", a.global.stateDir)
	}
	if site.Lab {
		flags = append(flags, "--lab")
	}
	return flags
}

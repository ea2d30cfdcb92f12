package cli

import (
	"github.com/pxrun/pxrun/internal/app/doctor"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/spf13/cobra"
)

func newDoctorCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "doctor", Short: "Check this installation of pxrun", Args: checked(cobra.NoArgs),
		Long: long(`Checks the pxrun program, the state folder, your SSH keys and the systemd services that run schedules on this machine.
It also lists runs that left temporary changes in place. For each problem, it shows a fix.

The command does not connect to any host and does not repair anything. Warnings do not affect the exit status.

To check a site, use "pxrun validate", "pxrun status" and "pxrun schedule check".`, exitOK, exitFailed),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.practice != nil {
				return invalid("pxrun doctor does not work inside a test")
			}
			program, err := programPath()
			if err != nil {
				return err
			}
			state, err := a.stateDir()
			if err != nil {
				return err
			}
			found := doctor.Installation{
				Program: program, Version: buildInfo().Version, Path: a.Env("PATH"), Home: a.Home, Agent: a.Env("SSH_AUTH_SOCK"), StateDir: state, Flags: a.stateFlag(),
				Labs: a.labIDs,
			}.Check(cmd.Context())
			for _, f := range found {
				if a.global.quiet && f.Status == scheduler.CheckOK {
					continue
				}
				if err := a.showFinding(f); err != nil {
					return err
				}
			}
			if scheduler.Failed(found) {
				return exitWith(exitFailed)
			}
			return nil
		},
	}
}

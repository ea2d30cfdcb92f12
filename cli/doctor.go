package cli

import (
	"github.com/pxrun/pxrun/internal/app/doctor"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/spf13/cobra"
)

func newDoctorCommand(a *app) *cobra.Command {
	var o doctorOptions
	cmd := &cobra.Command{
		Use: "doctor [PATH...]", Short: "Check this installation of pxrun, or write a fault report",
		Long: long(`Checks the pxrun program, the state folder, your SSH keys and the systemd services that run schedules on this machine.
It also lists runs that left temporary changes in place. It shows a fix for each problem, but repairs nothing and
connects to no host. Warnings do not affect the exit status.

--report reads the cluster of a site instead, as "pxrun status" and the plan of an upgrade do. It changes nothing, says
which answers pxrun has understood, and saves them for a bug report. The file contains names and addresses. Secrets,
keys and notes are masked, and pxrun sends the file nowhere. The exit status is 0 if the file was written, even if a
node is down.

To check a site, use "pxrun validate", "pxrun status" and "pxrun schedule check".`, exitOK, exitFailed, exitInvalid),
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.practice != nil {
				return invalid("pxrun doctor does not work inside a test")
			}
			if o.site.paths = args; cmd.Flags().Changed("report") {
				return a.writeFaultReport(cmd.Context(), o)
			}
			if len(args) > 0 || o.cluster != "" {
				return invalid("pxrun doctor reads a site only with --report FILE")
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
			if err := a.showDoctorFindings(found); err != nil {
				return err
			}
			if scheduler.Failed(found) {
				return exitWith(exitFailed)
			}
			return nil
		},
	}
	o.flags(cmd.Flags())
	return cmd
}

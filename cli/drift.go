package cli

import (
	"context"

	"github.com/pxrun/pxrun/internal/controller"
	"github.com/pxrun/pxrun/internal/drift"
	"github.com/pxrun/pxrun/internal/report"
	"github.com/spf13/cobra"
)

func newDriftCommand(a *app) *cobra.Command {
	var o runOptions
	var undeclared bool
	cmd := &cobra.Command{
		Use: "drift [RUNBOOK] [PATH...]", Short: "Show how the cluster differs from the files", GroupID: groupLook,
		Long: long(`Compares the hosts with what the tasks declare, field by field. It changes nothing and takes no lease. Commands
without a guard, gates and checks are no drift. What cannot be read is shown as unknown. What is declared and not in
effect, such as a disabled job or a stopped firewall, is a finding.

Without RUNBOOK it compares every runbook of the files, except procedures such as upgrades, those that need an
argument, and those with drift = false. A difference or finding gives exit status 2, even if other parts are unknown.

  pxrun drift
  pxrun drift site --undeclared`, exitOK, exitFailed, exitChanges, exitUnreachable, exitRefused, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.arguments(a, args); err != nil {
				return err
			}
			ctx, signals, stop := twoStage(cmd.Context(), a.Streams)
			defer stop()
			return a.showDrift(ctx, o.network, o.request(a), undeclared, signals)
		},
	}
	o.flags(cmd.Flags())
	cmd.Flags().BoolVar(&undeclared, "undeclared", false, "also list the objects that exist and that no task declares")
	return cmd
}

// driftObject is the result of drift --json.
type driftObject struct {
	Type string `json:"type"` // drift
	*drift.Report
}

func (a *app) showDrift(
	ctx context.Context, n networkOptions, r controller.Request, undeclared bool, signals *controller.Interrupts,
) error {
	found, err := a.controller(n).Drift(ctx, r, undeclared, signals)
	switch {
	case err != nil:
	case a.global.json:
		err = report.WriteObject(a.Out, driftObject{"drift", found})
	case !a.global.quiet || found.ExitCode() != exitOK:
		look := a.look()
		look.Whole = a.level() >= report.Verbose
		err = report.Drift(a.Out, found, look)
	}
	if err != nil {
		return err
	}
	return exitWith(found.ExitCode())
}

package cli

import (
	"cmp"
	"context"
	"io"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/spf13/cobra"
)

func newDriftCommand(a *app) *cobra.Command {
	var o runOptions
	var undeclared bool
	cmd := &cobra.Command{
		Use: "drift [RUNBOOK] [PATH...]", Short: "Show how the cluster differs from the files",
		Long: long(`Compares the hosts with the settings that your tasks declare, field by field. It changes nothing and does not lock the
cluster.

Safety checks and commands that always run are not drift. A setting that cannot be read is unknown. A setting that is
configured but not in effect, such as a disabled job or a stopped firewall, is a finding.

Without RUNBOOK, pxrun compares all runbooks of the site, except procedures such as upgrades, runbooks that require an
argument, and runbooks with drift = false.

The exit status is 2 if there is a difference or a finding, even if some settings are unknown.

`+clustersHelp+`

  pxrun drift
  pxrun drift site --undeclared`, exitOK, exitFailed, exitChanges, exitUnreachable, exitRefused, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.arguments(a, args); err != nil {
				return err
			}
			ctx, signals, stop := twoStage(cmd.Context(), a.Streams)
			defer stop()
			o.split.Drift, o.split.Undeclared = true, undeclared
			return a.across(ctx, o, o.request(a), func(c *controller.Controller, r controller.Request) error {
				found, err := c.DriftOfOne(ctx, r, undeclared, signals)
				if err != nil {
					return err
				}
				return a.writeDrift(found)
			}, func(c *controller.Controller, parts []*controller.Part) error {
				if err := c.DriftMany(ctx, parts, undeclared); err != nil {
					return err
				}
				return cmp.Or((&view{app: a}).drifts(parts), exitWith(controller.Worst(parts)))
			})
		},
	}
	o.flags(cmd.Flags())
	cmd.Flags().BoolVar(&undeclared, "undeclared", false, "also list existing objects that no task declares")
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
	if err != nil {
		return err
	}
	return a.writeDrift(found)
}

func (a *app) writeDrift(found *drift.Report) (err error) {
	switch {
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

// drifts writes the comparisons of several clusters.
func (v *view) drifts(parts []*controller.Part) error {
	var all []report.ClusterDrift
	for _, p := range parts {
		all = append(all, report.ClusterDrift{Row: v.row(p), Report: p.Drift})
		if v.global.json && p.Drift != nil {
			if err := report.WriteObject(v.cluster(p.Request.Cluster), driftObject{"drift", p.Drift}); err != nil {
				return err
			}
		}
	}
	if v.global.quiet && !v.global.json && controller.Worst(parts) == exitOK {
		return nil
	}
	return v.writeClusters(parts, func(w io.Writer, l report.Look) error { return report.Drifts(w, all, l) })
}

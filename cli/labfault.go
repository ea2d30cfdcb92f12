package cli

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/lab"
	"github.com/spf13/cobra"
)

func newLabFaultCommand(a *app, site *siteOptions) *cobra.Command {
	cmd := &cobra.Command{
		Use: "fault", Short: "Inject faults into the lab",
		Long: long(`Injects faults into a running lab. "pxrun lab fault list" shows the kinds.`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newFaultAddCommand(a, site), newFaultListCommand(a, site), newFaultClearCommand(a, site))
	return cmd
}

func newFaultAddCommand(a *app, site *siteOptions) *cobra.Command {
	var f lab.Fault
	cmd := &cobra.Command{
		Use: "add KIND [HOST]", Short: "Inject a fault, now or on a trigger",
		Long: long(`Injects a fault immediately, or when the condition of --match, --phase, --package or --after is met. Some kinds of
faults need no HOST.

  pxrun lab fault add -i . power-off pve3
  pxrun lab fault add -i . guest-crash --package pve-qemu-kvm --phase guest:arrived:vm --after 20s
  pxrun lab fault add -i . lie pve2 --match 'pvecm add' --value 'Unable to join'
  pxrun lab fault add -i . cut-ssh pve2 --match 'pvecm add'`, exitOK),
		Args: checked(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.Kind = args[0]
			if len(args) == 2 {
				f.Target = args[1]
			}
			return runFaultAdd(cmd.Context(), a, *site, f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.Value, "value", "", "the fault's parameter: see lab fault list")
	flags.StringVar(&f.Match, "match", "", "trigger the fault when a command matches this regular `EXPRESSION`")
	flags.StringVar(&f.Phase, "phase", "", "trigger the fault at this phase of a long-running program, such as join:added")
	flags.StringVar(&f.Package, "package", "", "trigger the fault on each node that installs this update: `NAME` or NAME=VERSION")
	flags.IntVar(&f.Nth, "nth", 0, "trigger the fault at the n-th matching command")
	flags.BoolVar(&f.Every, "every", false, "trigger the fault at every matching command")
	flags.DurationVar(&f.After, "after", 0, "trigger the fault after this much simulated time")
	return cmd
}

func runFaultAdd(ctx context.Context, a *app, site siteOptions, f lab.Fault) error {
	if err := labsite.CheckFault(&f, a.global.inventory); err != nil {
		return err
	}
	access, err := a.openLab(ctx, site, nil)
	if err != nil {
		return err
	}
	answer, err := access.Ask(ctx, lab.Request{Op: "fault-add", Fault: f})
	if err != nil {
		return controller.Fail(exitInvalid, err)
	}
	if a.global.quiet {
		return nil
	}
	_, err = fmt.Fprintf(a.Out, "fault %d\n", answer.ID)
	a.confirmLabChange(fmt.Sprintf("Added the %s fault. To remove it: pxrun lab fault clear %d", f.Kind, answer.ID))
	return err
}

func newFaultListCommand(a *app, site *siteOptions) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List injected faults and the available kinds",
		Long: long("Lists the kinds of faults. With -i, it also lists the faults in the site's running lab.", exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return runFaultList(cmd.Context(), a, *site) },
	}
}

func runFaultList(ctx context.Context, a *app, site siteOptions) error {
	var faults []lab.Fault
	if len(site.files(a)) > 0 && len(a.global.inventory) > 0 {
		access, err := a.openLab(ctx, site, nil)
		if err != nil {
			return err
		}
		answer, err := access.Ask(ctx, lab.Request{Op: "fault-list"})
		if err != nil {
			return err
		}
		faults = answer.Faults
	}
	if a.global.json {
		for _, f := range faults {
			if err := report.WriteObject(a.Out, struct {
				Type string `json:"type"`
				lab.Fault
			}{"fault", f}); err != nil {
				return err
			}
		}
		return nil
	}
	for _, f := range faults {
		if _, err := fmt.Fprintf(a.Out, "fault %s\n", f); err != nil {
			return err
		}
	}
	var rows [][]string
	for _, k := range lab.FaultKinds() {
		rows = append(rows, []string{k.Name, k.Summary, k.Value})
	}
	look := a.look()
	if look.Width == 0 { // a pager would break the long rows inside words
		look.Width = 100
	}
	return report.Table(a.Out, []string{"kind", "what happens", "value"}, rows, look)
}

func newFaultClearCommand(a *app, site *siteOptions) *cobra.Command {
	return &cobra.Command{
		Use: "clear [ID]", Short: "Remove faults",
		Long: long("Removes a fault, or without ID all faults, and reverts the effects where possible.", exitOK),
		Args: checked(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, done := 0, "Removed all faults."
			if len(args) == 1 {
				var err error
				if id, err = strconv.Atoi(args[0]); err != nil || id < 1 {
					return invalid("invalid fault ID %q\nSee: pxrun lab fault list", args[0])
				}
				done = fmt.Sprintf("Removed fault %d.", id)
			}
			access, err := a.openLab(cmd.Context(), *site, nil)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), time.Minute)
			defer cancel()
			if _, err := access.Ask(ctx, lab.Request{Op: "fault-clear", Fault: lab.Fault{ID: id}}); err != nil {
				return controller.Fail(exitInvalid, err)
			}
			a.confirmLabChange(done)
			return nil
		},
	}
}

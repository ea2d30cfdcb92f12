package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/updates"
	"github.com/spf13/cobra"
)

func newLabUpdatesCommand(a *app, site *siteOptions) *cobra.Command {
	cmd := &cobra.Command{
		Use: "updates", Short: "Add package updates to the lab's repositories",
		Long: long(`Adds and lists updates in the repositories of a running lab. A host finds them after "apt-get update". As on real nodes,
the enterprise repository requires a subscription. To switch repositories, see "pxrun modules show repository".`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newUpdatesAddCommand(a, site), newUpdatesListCommand(a, site))
	return cmd
}

func newUpdatesAddCommand(a *app, site *siteOptions) *cobra.Command {
	var nodes []string
	cmd := &cobra.Command{
		Use: "add WHAT...", Short: "Add updates",
		Long: long(`Adds updates for all hosts, or only for the hosts in --node. WHAT is one of:

  release     the next minor release of Proxmox VE, with a new QEMU
  kernel      only the newest kernel, unless it is installed; part of release
  qemu        only a new QEMU
  corosync    corosync and its libraries
  libc        the C library, which every daemon uses
  microcode   CPU microcode
  ceph        a point release of Ceph
or a single package, as NAME=VERSION.

  pxrun lab updates add -i . release
  pxrun lab updates add -i . --node pve1 libc pve-manager=9.1.9`, exitOK),
		Args: checked(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := updates.Validate(args); err != nil {
				return invalid("%s\nSee: pxrun lab updates add --help", err)
			}
			return runUpdatesAdd(cmd.Context(), a, *site, nodes, args)
		},
	}
	cmd.Flags().StringSliceVar(&nodes, "node", nil, "add the updates only for these `HOSTS`")
	return cmd
}

func runUpdatesAdd(ctx context.Context, a *app, site siteOptions, nodes, names []string) error {
	access, err := a.openLab(ctx, site, nil)
	if err != nil {
		return err
	}
	before, err := access.Ask(ctx, lab.Request{Op: "updates-list"})
	if err != nil {
		return err
	}
	if _, err := access.Ask(ctx, lab.Request{Op: "updates-add", Nodes: nodes, Updates: names}); err != nil {
		return controller.Fail(exitInvalid, err)
	}
	after, err := access.Ask(ctx, lab.Request{Op: "updates-list"})
	if err != nil {
		return err
	}
	done := "Added updates: " + strings.Join(names, ", ") + "."
	if slices.EqualFunc(before.Updates, after.Updates, func(x, y lab.Pending) bool { return slices.Equal(x.Packages, y.Packages) }) {
		done = "No new updates: these versions are already installed or available."
	}
	a.confirmLabChange(done)
	return nil
}

func newUpdatesListCommand(a *app, site *siteOptions) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the available updates",
		Long: long("Lists the package updates that are available for each host in the lab.", exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return runUpdatesList(cmd.Context(), a, *site) },
	}
}

func runUpdatesList(ctx context.Context, a *app, site siteOptions) error {
	access, err := a.openLab(ctx, site, nil)
	if err != nil {
		return err
	}
	answer, err := access.Ask(ctx, lab.Request{Op: "updates-list"})
	if err != nil {
		return err
	}
	if a.global.json {
		for _, p := range answer.Updates {
			if err := report.WriteObject(a.Out, struct {
				Type string `json:"type"`
				lab.Pending
			}{"updates", p}); err != nil {
				return err
			}
		}
		return nil
	}
	rows := make([][]string, len(answer.Updates))
	for i, p := range answer.Updates {
		rows[i] = []string{p.Host, strings.Join(p.Packages, " ")}
	}
	return report.Table(a.Out, []string{"host", "newer packages"}, rows, a.look())
}

package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/spf13/cobra"
)

func newLabGuestCommand(a *app, site *siteOptions) *cobra.Command {
	cmd := &cobra.Command{
		Use: "guest", Short: "Add, list and remove guests in the lab",
		Long: long(`Adds VMs and containers to a running lab, and lists them.`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newGuestAddCommand(a, site), newGuestRemoveCommand(a, site), newGuestListCommand(a, site))
	return cmd
}

func newGuestAddCommand(a *app, site *siteOptions) *cobra.Command {
	return &cobra.Command{
		Use: "add NODE ID [KEY=VALUE...]", Short: "Add a guest to a node of the lab",
		Long: long(`Adds a guest to a node in the lab. The node must be able to write to /etc/pve, and can then no longer join a cluster.

  type=lxc        create a container instead of a VM
  name=, memory=, cores=, tags=a;b, pool=, lock=
  disk=STORAGE:GiB, snapshot=NAME     can be repeated
  running=1, onboot=1, template=1
  dirty=1         the VM writes memory too fast for a live migration
  deaf=1          the guest ignores shutdown requests
  system=HOST     commands sent to the guest with "qm guest exec" or "pct exec" run on HOST, a host of the site
Any other key becomes a line in the guest's configuration.

  pxrun lab guest add -i . pve1 100 name=web01 memory=4096 disk=local-lvm:32 running=1
  pxrun lab guest add -i . pve1 101 running=1 hostpci0=0000:01:00.0`, exitOK),
		Args: checked(cobra.MinimumNArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			spec, err := guest.ParseSpec(args[1], args[2:])
			if err != nil {
				return invalid("%s\nSee: pxrun lab guest add --help", err)
			}
			return askLab(cmd.Context(), a, *site, lab.Request{Op: "guest-add", Node: args[0], Guest: &spec},
				fmt.Sprintf("Added guest %d to %s.", spec.ID, args[0]))
		},
	}
}

func newGuestRemoveCommand(a *app, site *siteOptions) *cobra.Command {
	return &cobra.Command{
		Use: "remove NODE ID", Short: "Remove a guest from the lab",
		Long: long(`Removes a guest and its configuration, even if the guest is running.`, exitOK),
		Args: checked(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := strconv.Atoi(args[1])
			if err != nil {
				return invalid("invalid guest ID %q: use a number such as 100", args[1])
			}
			return askLab(cmd.Context(), a, *site, lab.Request{Op: "guest-remove", Node: args[0], Guest: &guest.Spec{ID: id}},
				fmt.Sprintf("Removed guest %d from %s.", id, args[0]))
		},
	}
}

// askLab sends a request whose answer says only whether it was done, and confirms it with the text done.
func askLab(ctx context.Context, a *app, site siteOptions, r lab.Request, done string) error {
	access, err := a.openLab(ctx, site, nil)
	if err != nil {
		return err
	}
	if _, err := access.Ask(ctx, r); err != nil {
		return controller.Fail(exitInvalid, err)
	}
	a.confirmLabChange(done)
	return nil
}

// confirmLabChange writes to standard error, because scripts read the standard output of the lab commands.
func (a *app) confirmLabChange(text string) {
	if !a.global.quiet && !a.global.json {
		_, _ = fmt.Fprintln(a.Err, text)
	}
}

func newGuestListCommand(a *app, site *siteOptions) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the guests of the lab",
		Long: long("Lists the guests of a running lab: which node has the configuration, where the guest runs, and how often it was started.", exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return runGuestList(cmd.Context(), a, *site) },
	}
}

func runGuestList(ctx context.Context, a *app, site siteOptions) error {
	access, err := a.openLab(ctx, site, nil)
	if err != nil {
		return err
	}
	answer, err := access.Ask(ctx, lab.Request{Op: "guest-list"})
	if err != nil {
		return err
	}
	if a.global.json {
		for _, g := range answer.Guests {
			if err := report.WriteObject(a.Out, struct {
				Type  string      `json:"type"`
				Guest guest.State `json:"guest"`
			}{"guest", g}); err != nil {
				return err
			}
		}
		return nil
	}
	rows := make([][]string, len(answer.Guests))
	for i, g := range answer.Guests {
		rows[i] = []string{strconv.Itoa(g.ID), g.Type, g.Name, g.Node, strings.Join(g.Runs, " "), g.Lock, strconv.Itoa(g.Boots)}
	}
	return report.Table(a.Out, []string{"id", "type", "name", "node", "runs on", "lock", "boots"}, rows, a.look())
}

package cli

import (
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/spf13/cobra"
)

func newMaintenanceCommand(a *app) *cobra.Command {
	var o runOptions
	var detach detachOptions
	var notifyAfter string
	cmd := &cobra.Command{
		Use: "maintenance NODE [PATH...]", Short: "Drain a node, wait for your work, and return it to service",
		Long: long(`Takes a node out of service for manual work. pxrun shows a plan, drains the node, verifies that the cluster can run
without the node, and waits. You can then reboot the node or power it off. When your work is done, type "done" or run
"pxrun approve". pxrun then checks the node and returns it to service.

The node never returns to service automatically, even if you press Ctrl-C or close the terminal. Continue with "pxrun
resume".

For guest policies and other arguments, see "pxrun runbooks args maintenance".

  pxrun maintenance pve2 -i .
  pxrun maintenance pve2 --arg containers=auto --notify-after 1h`, exitOK, exitFailed, exitUnreachable, exitPartly, exitRefused, exitInterrupted),
		Args: checked(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.site.paths = args[1:]
			if notifyAfter != "" {
				o.Arguments = append(o.Arguments, "notify_after="+notifyAfter)
			}
			r, err := a.controller(o.network).Maintenance(cmd.Context(), o.request(a), args[0])
			if err != nil {
				return err
			}
			if detach.start {
				return a.startDetached(cmd, background.Order{Request: r})
			}
			ctx, signals, stop := twoStage(cmd.Context(), a.Streams)
			defer stop()
			_, err = a.controller(o.network).Apply(ctx, r, signals)
			return err
		},
	}
	f := cmd.Flags()
	o.site.flags(f)
	o.network.flags(f)
	o.argFlag(f)
	acceptFlag(f, &o.Accept)
	detach.flags(f)
	f.StringVar(&notifyAfter, "notify-after", "", "send a reminder every `DURATION` while the node is out of service (default 4h; 0s disables reminders)")
	f.BoolVar(&o.AutoApprove, "auto-approve", false, "drain without asking for approval; you must still confirm when your work is done")
	return cmd
}

package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/spf13/cobra"
)

func newReleaseCommand(a *app) *cobra.Command {
	var o runOptions
	var all, forget bool
	var unfinished []string
	cmd := &cobra.Command{
		Use: "release [RUN|HOST...]", Short: "List or revert temporary changes of failed runs, such as noout",
		Long: long(`Lists the temporary changes that stopped runs have left in place, such as maintenance mode. With runs, hosts or --all,
pxrun reverts these changes, newest first, and removes the files of the runs' finished background jobs. The exit status
is 0 if there was nothing to revert.

pxrun reads the site files of the run. With -i, it reads that site instead, and also finds the runs of other machines on
the nodes.

A drained node is released as a whole, whichever runs have left changes on it. The command then checks the node, and
fails if a change is still in effect. No guest returns to a node that is partly upgraded, or whose API or tools the
update has broken.

A guest that an interrupted shutdown or reboot has left in the HA state "ignored" is returned to HA.

The command is refused while another run is working on the same cluster. It frees the lock (the lease) of a run that was
killed on this machine.

The command also runs pending undos (the cleanup actions of scripts), and pending hooks such as after_release, with the
site's scripts and secrets. If you have cleaned up manually, discard them with --forget.

  pxrun release
  pxrun release pve3 -i .`, exitOK, exitFailed, exitUnreachable, exitPartly, exitRefused, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && !all {
				if forget {
					return invalid("--forget needs runs, hosts or --all")
				}
				return a.listPending(cmd.Context(), o)
			}
			ctx, stop := interruptible(cmd.Context(), a.Streams)
			defer stop()
			selection := controller.Selection{RunsAndHosts: args, All: all, Unfinished: unfinished, Forget: forget}
			return a.controller(o.network).Revert(ctx, o.request(a), selection)
		},
	}
	f := cmd.Flags()
	o.site.flags(f)
	o.network.flags(f)
	acceptFlag(f, &o.Accept)
	f.BoolVar(&all, "all", false, "revert all listed changes")
	f.StringSliceVar(&unfinished, "allow-unfinished", nil, "return these `HOSTS` to service even if an installation or manual work is unfinished")
	f.BoolVar(&forget, "forget", false, "discard the pending cleanup actions of hooks and scripts without running them")
	f.StringArrayVar(&o.Arguments, "arg", nil, "set an argument that is missing from the run record: `NAME=VALUE`; can be repeated")
	f.StringVar(&o.Script.File, "script", "", "path of the run's Lua runbook `FILE` on this machine")
	return cmd
}

func (a *app) listPending(ctx context.Context, o runOptions) error {
	store, err := a.runs(ctx, o, "")
	if err != nil {
		return err
	}
	all, err := store.Pending()
	if err != nil {
		return err
	}
	pending := a.controller(o.network).ScopeUndos(store, o.request(a)).PendingInScope(all)
	if !o.network.lab && len(store.PendingInScope(all)) < len(all) {
		a.note("Other sites have temporary changes in place. To list them, run this command outside a site's folder, without -i.")
	}
	ignored, err := a.controller(o.network).IgnoredGuests(ctx, store, o.request(a))
	if err != nil {
		a.note(err.Error())
	}
	pending = append(pending, ignored...)
	if a.global.json {
		for _, p := range pending {
			if err := report.WriteObject(a.Out, struct {
				Type string `json:"type"`
				event.Pending
			}{"pending", p}); err != nil {
				return err
			}
		}
		return nil
	}
	if len(pending) == 0 {
		_, err := fmt.Fprintln(a.Out, "Nothing is left in place.")
		return err
	}
	rows := make([][]string, len(pending))
	for i, p := range pending {
		rows[i] = []string{p.Subject(), report.Clean(p.Undo.Summary), p.Run, p.Since.Local().Format(time.DateTime)}
	}
	return report.Table(a.Out, []string{"host", "pending undo", "left by run", "since"}, rows, a.look())
}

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
		Use: "release [RUN|HOST...]", Short: "List or revert what failed runs left set, such as noout",
		Long: long(`A run that ends early may leave temporary changes in place, such as maintenance mode. Without arguments, release lists them. With
runs, hosts or --all it reverts them, newest first, and removes the files of those runs' finished jobs. It connects with the run's
files, or with those of -i. The exit status is 0 if there was nothing to revert.

Release is refused while another run is working on the same cluster, and for a node that is half upgraded: guests would return to it.
It frees the cluster's lock (the lease) of a run that was killed on this machine, so the next run need not wait. With -i, runs of other
machines are found on the nodes.

Release also pays the undos of hooks and scripts, and runs a hook that must still follow another, such as after_release. It reads their
scripts and secrets from the site. If you have done that work by hand, --forget takes it off the list.

  pxrun release
  pxrun release pve3 -i site.hcl`, exitOK, exitFailed, exitUnreachable, exitPartly, exitRefused, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && !all {
				if forget {
					return invalid("--forget needs runs, hosts or --all")
				}
				return a.listPending(cmd.Context(), o)
			}
			ctx, stop := interruptible(cmd.Context(), a.Streams)
			defer stop()
			return a.controller(o.network).Revert(ctx, o.request(a), controller.Selection{Words: args, All: all, Unfinished: unfinished, Forget: forget})
		},
	}
	f := cmd.Flags()
	o.site.flags(f)
	o.network.flags(f)
	acceptFlag(f, &o.Accept)
	f.BoolVar(&all, "all", false, "revert everything that is listed")
	f.StringSliceVar(&unfinished, "allow-unfinished", nil, "return these `HOSTS` to service although an installation on them has not finished")
	f.BoolVar(&forget, "forget", false, "take what hooks and scripts have left off the list, and revert nothing")
	f.StringArrayVar(&o.Arguments, "arg", nil, "give an argument of the run that its record lacks: `NAME=VALUE`; may be given more than once")
	f.StringVar(&o.Script.File, "script", "", "where the run's Lua runbook is on this machine: a `FILE`")
	return cmd
}

func (a *app) listPending(ctx context.Context, o runOptions) error {
	store, err := a.runs(ctx, o, "")
	if err != nil {
		return err
	}
	pending, err := store.Pending()
	if err != nil {
		return err
	}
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
	return report.Table(a.Out, []string{"host", "to be done", "left by run", "since"}, rows, a.look())
}

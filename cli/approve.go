package cli

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/internal/journal"
	"github.com/pxrun/pxrun/internal/report"
	"github.com/spf13/cobra"
)

func newApproveCommand(a *app) *cobra.Command {
	var reject bool
	var o runOptions
	cmd := &cobra.Command{
		Use: "approve [RUN]", Short: "Let a run go on that waits for an approval", GroupID: groupRun,
		Long: long(`Lets a run go on that waits before a host: a rolling block with pause = "before_node" or "after_first". RUN is an id or the
beginning or end of one; the default is the run that waits. Who approved is written into its journal. With -i the run may be one
of another machine: the answer reaches it through the nodes.

  pxrun approve
  pxrun approve 01K9 --reject`, exitOK),
		Args: checked(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runApprove(cmd.Context(), a, o, optional(args), !reject)
		},
	}
	cmd.Flags().BoolVar(&reject, "reject", false, "end the run there instead: what was done stays, the rest is not begun")
	o.recordFlags(cmd.Flags())
	return cmd
}

func runApprove(ctx context.Context, a *app, o runOptions, word string, yes bool) error {
	id, q, err := a.controller(o.network).Approve(ctx, o.request(a), word, yes)
	if err != nil {
		return err
	}
	if a.global.json {
		return report.WriteObject(a.Out, struct {
			Type string `json:"type"`
			journal.Question
			Run string `json:"run"`
			Yes bool   `json:"yes"`
		}{"approval", q, id, yes})
	}
	verdict := "goes on"
	if !yes {
		verdict = "ends"
	}
	_, err = fmt.Fprintf(a.Out, "Run %s %s before %s.\n", id, verdict, q.Host)
	return err
}

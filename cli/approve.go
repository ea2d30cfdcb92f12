package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/spf13/cobra"
)

func newApproveCommand(a *app) *cobra.Command {
	var reject bool
	var o runOptions
	cmd := &cobra.Command{
		Use: "approve [RUN]", Short: "Approve a run that is waiting",
		Long: long(`Lets a waiting run continue. A run waits for approval of the next host if its "rolling" block sets pause = "before_node"
or pause = "after_first". During "pxrun maintenance", the run waits until you confirm that your work is done.
The journal records who approved.

RUN is a run ID, or the first or last characters of an ID. The default is the run that is waiting. With -i, you can also
approve a run that pxrun started on another machine. pxrun then sends the approval through the nodes.

  pxrun approve
  pxrun approve 01K9 --reject`, exitOK),
		Args: checked(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runApprove(cmd.Context(), a, o, optional(args), !reject)
		},
	}
	cmd.Flags().BoolVar(&reject, "reject", false, "stop the run instead of approving it; completed changes are kept")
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
	_, err = fmt.Fprintf(a.Out, "Run %s %s.\n", id, effectOfAnswer(q, yes))
	return err
}

func effectOfAnswer(q journal.Question, yes bool) string {
	switch {
	case q.Asks != "" && yes:
		return "continues. You confirmed \"" + report.Clean(strings.TrimSpace(q.Asks)) + "\""
	case q.Asks != "":
		return "stops, and will ask again when you resume it"
	case q.Handover && yes:
		return "verifies " + q.Host + " and returns it to service"
	case q.Handover:
		return "stops; " + q.Host + " stays out of service"
	case yes:
		return "continues with " + q.Hosts()
	}
	return "stops before " + q.Host
}

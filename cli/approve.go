package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/spf13/cobra"
)

func newApproveCommand(a *app) *cobra.Command {
	var reject bool
	var o runOptions
	cmd := &cobra.Command{
		Use: "approve [RUN|SCHEDULE]", Short: "Approve a run or a schedule that is waiting",
		Long: long(`Lets a waiting run continue, and records who approved. A run waits in a "rolling" block with pause = "before_node" or
"after_first", in "pxrun maintenance", and in a "pause" task with a prompt. A schedule waits if it has an "approval"
block.

RUN is a run ID, or the first or last characters of an ID. Without an argument, pxrun approves what is waiting, or lists
several. With -i, or in a site's folder, you can also approve another machine's run through the nodes.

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
	c := a.controller(o.network)
	r, site := c.SiteToAnswer(ctx, o.request(a))
	if names := schedulesToAnswer(site, word); len(names) > 0 {
		if answered, err := a.answerSchedule(ctx, c, r, names, word, yes); answered || err != nil {
			return err
		}
	}
	return a.answerRun(ctx, c, r, word, yes)
}

func (a *app) answerRun(ctx context.Context, c *controller.Controller, r controller.Request, word string, yes bool) error {
	id, q, err := c.Approve(ctx, r, word, yes)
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
	lines := append(lists.Map(q.SoFar, report.Clean), fmt.Sprintf("Run %s %s.", id, effectOfAnswer(q, yes)))
	_, err = fmt.Fprintln(a.Out, strings.Join(lines, "\n"))
	return err
}

func effectOfAnswer(q journal.Question, yes bool) string {
	switch {
	case q.Asks != "" && yes:
		return "continues. You confirmed \"" + report.Clean(strings.TrimSpace(q.Asks)) + "\""
	case q.Asks != "":
		return "stops, and will ask again when you resume it. You rejected \"" + report.Clean(strings.TrimSpace(q.Asks)) + "\""
	case q.Handover && yes:
		return "verifies " + q.Host + " and returns it to service"
	case q.Handover:
		return "stops; " + q.Host + " stays out of service"
	case yes:
		return "continues with " + q.Hosts()
	}
	return "stops before " + q.Host
}

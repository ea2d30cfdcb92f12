package cli

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/spf13/cobra"
)

func newRunsCommand(a *app) *cobra.Command {
	var most int
	var all bool
	var o runOptions
	cmd := &cobra.Command{
		Use: "runs", Short: "List, show, follow or cancel runs",
		Long: long(`Lists the runs in the state folder, newest first. -i adds the runs that are recorded on the site's nodes.

A terminal shows short IDs, which all commands accept. In a site's folder, or with -i, it shows only the runs of that site.
With -v or in a pipe, the list has full IDs and all runs, and the column "site" marks the runs of other sites.

For the details of a run, use "pxrun runs show RUN".`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return runRunsList(cmd.Context(), a, o, most, all) },
	}
	list := &cobra.Command{
		Use: "list", Short: "List runs",
		Long: long("Lists the runs in the state folder, newest first. -i adds the runs that are recorded on the site's nodes.", exitOK),
		Args: checked(cobra.NoArgs),
		RunE: cmd.RunE,
	}
	show := &cobra.Command{
		Use: "show [RUN]", Short: "Show a run",
		Long: long(`Shows the changes, failures, remaining temporary changes and package versions of a run. With --json, it prints the run's
events. The output of remote commands is in the run's folder, in one log file per host.
A terminal shows a short form of an upgrade or a successful run, unless you add -v.

RUN is a run ID, or the first or last characters of an ID. The default RUN is the last run; in a site's folder, or with
-i, that site's last run.`, exitOK),
		Args: checked(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			word := "last"
			if len(args) == 1 {
				word = args[0]
			}
			return runRunsShow(cmd.Context(), a, o, word)
		},
	}
	cmd.PersistentFlags().IntVar(&most, "limit", 20, "maximum number of runs to list; 0 lists all runs")
	for _, lister := range []*cobra.Command{cmd, list} {
		lister.Flags().BoolVar(&all, "all", false, "in a terminal, also list the runs of other sites")
	}
	o.recordFlags(cmd.PersistentFlags())
	cmd.AddCommand(list, show, newFollowCommand(a, &o), newCancelCommand(a, &o), newHandOverCommand(a, &o))
	return cmd
}

// runObject is a run in the JSON form of the list.
type runObject struct {
	Type string `json:"type"`
	journal.Info
	Status string `json:"status"`
	// OtherSite marks a run that is not of the site in the current folder, or of the site that -i names.
	OtherSite bool `json:"other_site,omitempty"`
}

func runRunsList(ctx context.Context, a *app, o runOptions, most int, all bool) error {
	store, err := a.runs(ctx, o, "")
	if err != nil {
		return err
	}
	brief := a.OutTerminal && a.global.verbose == 0 && !a.global.json
	if brief && !all {
		return a.writeRunsOfSite(store, most)
	}
	runs, err := store.Newest(most)
	if err != nil {
		return err
	}
	if a.global.json {
		for _, r := range runs {
			if err := report.WriteObject(a.Out, runObject{"run", r, r.Status(), !store.InScope(r.ID)}); err != nil {
				return err
			}
		}
		return nil
	}
	if len(runs) == 0 {
		_, err := fmt.Fprintln(a.Out, noRuns)
		return err
	}
	if brief {
		return a.writeBriefRuns(store, runs)
	}
	rows := make([][]string, len(runs))
	for i, r := range runs {
		changes, took := "", ""
		if r.Ended != nil {
			changes, took = fmt.Sprint(r.Ended.Changes), report.Duration(r.Elapsed())
		}
		status := describeRunStatus(store, r)
		if r.OutputRemoved {
			status += " (output removed)"
		}
		rows[i] = []string{r.ID, r.Created.Local().Format(time.DateTime), r.Runbook, r.Cluster, status, changes, took, r.LastBy()}
	}
	head := []string{"run", "started", "runbook", "cluster", "status", "changes", "time", "by"}
	if slices.ContainsFunc(runs, func(r journal.Info) bool { return r.Lab }) {
		head = append(head, "where")
		for i, r := range runs {
			rows[i] = append(rows[i], map[bool]string{true: "lab", false: "real"}[r.Lab])
		}
	}
	if slices.ContainsFunc(runs, func(r journal.Info) bool { return !store.InScope(r.ID) }) {
		head = append(head, "site")
		for i, r := range runs {
			rows[i] = append(rows[i], map[bool]string{true: "this", false: "other"}[store.InScope(r.ID)])
		}
	}
	return report.Table(a.Out, head, rows, a.look())
}

// describeRunStatus is the status of a run, with its open question or its rollback.
func describeRunStatus(store *journal.Store, r journal.Info) string {
	status := r.Status()
	if q, waits := store.Waiting(r.ID); waits {
		status = "waiting for approval to start " + q.Hosts()
		if q.Handover {
			status = "waiting for manual work on " + q.Host
		} else if q.Asks != "" {
			first, _, _ := strings.Cut(strings.TrimSpace(q.Asks), "\n")
			status = "waiting for confirmation: " + report.Clean(first)
		}
	}
	if label := r.RollbackLabel(); label != "" {
		status += ", " + label
	}
	return status
}

func runRunsShow(ctx context.Context, a *app, o runOptions, word string) error {
	store, err := a.runs(ctx, o, word)
	if err != nil {
		return err
	}
	id, err := store.Find(word)
	if err != nil {
		return controller.WithJournalExitCode(err)
	}
	record, err := store.Load(id)
	if err != nil {
		return err
	}
	a.onLab.Store(record.Lab)
	var sink event.Sink
	if a.global.json {
		sink = report.NewJSON(a.Out)
	} else {
		options := a.replayOptions(controller.Request{}, id)
		options.RolledBack = record.Rollbacks.ByOthers(id)
		if a.OutTerminal && a.global.verbose == 0 && record.State == journal.Over && record.Runbook != "" {
			_, _ = fmt.Fprintln(a.Out, report.Recap(record.Events, options))
			return a.aboutRun(record, false)
		}
		sink = report.NewPlain(a.Out, options)
	}
	for _, e := range record.Events {
		if err := sink.Handle(ctx, e); err != nil {
			return err
		}
	}
	if err := sink.Close(); err != nil || a.global.json {
		return err
	}
	if err := report.PackageSets(a.Out, record.History.Packages, a.look()); err != nil {
		return err
	}
	return a.aboutRun(record, true)
}

// aboutRun adds what the events do not tell: that the run's process went away, and damage of the journal.
func (a *app) aboutRun(r *journal.Record, withLogs bool) error {
	text := ""
	switch r.State {
	case journal.Running:
		text = "The run is still running.\n"
	case journal.Interrupted:
		text = fmt.Sprintf("The run was interrupted.\n%s", unknownOutcomes(r.History))
		if r.Command != "rehearse" && !r.Urgent && len(r.Rollbacks) == 0 {
			text += "To continue: pxrun resume " + r.ID + a.stateFlag() + r.AdvisedPlace().Flags(true) + "\n"
		}
	}
	if r.OutputRemoved {
		text += "The command output was removed because the run is old.\n"
	}
	if by := r.By(); by != "" {
		text = "Started by " + by + ".\n" + text
	}
	if logs := filepath.Join(r.Dir, "hosts"); withLogs && exists(logs) {
		text += "Host logs: " + logs + "\n"
	}
	if lost := filepath.Join(r.Dir, outputLog); exists(lost) {
		text += "Output that could not be shown: " + lost + "\n"
	}
	if r.Damaged > 0 {
		text += fmt.Sprintf("%s of the journal could not be read.\n", report.Count(r.Damaged, "line"))
	}
	if r.Rollbacks.ByOthers(r.ID) {
		text += "\nAfterwards, " + report.Clean(controller.DescribeRollbacks(r.Info, a.stateFlag())) + "\n"
	}
	_, err := fmt.Fprint(a.Out, text)
	return err
}

func unknownOutcomes(h event.History) string {
	text := ""
	for _, u := range h.Unknown {
		text += fmt.Sprintf("  outcome not known: %s: %s\n", u.Change.Host, u.Change.Summary)
	}
	return text
}

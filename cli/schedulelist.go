package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/spf13/cobra"
)

func newScheduleListCommand(a *app, o *runOptions) *cobra.Command {
	return &cobra.Command{
		Use: "list [NAME...]", Short: "Show the state of the schedules",
		Long: long(`Shows each schedule's state, last run and next run, as its cluster records them. NAME adds that schedule's recent runs.
Undelivered notifications are listed under the first schedule of their cluster.`, exitOK, exitFailed, exitUnreachable),
		RunE: a.withScheduler(o, func(ctx context.Context, s *scheduler.Scheduler, names []string, _ *controller.Interrupts) error {
			all, err := s.List(ctx, names...)
			if err != nil {
				return err
			}
			if len(all) == 0 {
				a.note(cmp.Or(controller.OmittedFilesHint(o.request(a), a.command+a.stateFlag()),
					"the site has no schedule block. To create an example, run this command in an empty folder: pxrun init --example nightly-upgrade"))
			}
			s.AddHolds(ctx, all)
			code, shown := exitOK, map[string]bool{}
			for _, status := range all {
				if shown[status.Cluster] && !a.global.json { // they are those of the cluster
					status.Undelivered = nil
				}
				shown[status.Cluster] = true
				if err := a.showSchedule(status, len(names) > 0); err != nil {
					return err
				}
				code = cmp.Or(code, exitCode(status.Err))
			}
			return exitWith(code)
		}),
	}
}

// scheduleObject is a schedule in the JSON form.
type scheduleObject struct {
	Type    string             `json:"type"`
	Name    string             `json:"name"`
	Runbook string             `json:"runbook"`
	Cluster string             `json:"cluster,omitempty"`
	State   string             `json:"state"`
	Detail  string             `json:"detail,omitempty"`
	Next    time.Time          `json:"next,omitzero"`
	Pause   *schedule.Pause    `json:"pause,omitempty"`
	History []schedule.Outcome `json:"history,omitempty"`
	// Conflict says how the controllers differ in the schedule.
	Conflict    *schedule.Conflict `json:"conflict,omitempty"`
	Undelivered []outbox.Item      `json:"undelivered,omitempty"`
	Drift       *drift.State       `json:"drift,omitempty"`
	// Held says what keeps it from its turn in the waves.
	Held string `json:"held,omitempty"`
	// Problem is set if two due runs in a row have not succeeded since LastSuccess.
	LastSuccess time.Time    `json:"last_success,omitzero"`
	Problem     *pve.Finding `json:"problem,omitempty"`
}

func (a *app) showEdited(edited []scheduler.Status, err error) error {
	for _, s := range edited {
		if !a.global.quiet {
			err = cmp.Or(err, a.showSchedule(s, false))
		}
	}
	return err
}

func (a *app) showSchedule(s scheduler.Status, history bool) error {
	word, detail := s.State()
	detail = a.secrets.Redact(detail)
	held := a.secrets.Redact(s.Held)
	next := s.NextRun()
	if !s.Pause.Covers(s.Now) {
		s.Pause = nil
	}
	if a.global.json {
		return report.WriteObject(a.Out, scheduleObject{
			"schedule", s.Name, s.Runbook, s.Cluster, word, detail, next,
			s.Pause, s.History, s.Conflict, s.Undelivered, s.Found, held, s.Success.Last, s.Problem,
		})
	}
	what := s.Runbook
	if s.Drift {
		what = "drift of " + what
	}
	lines := []string{strings.TrimSuffix(s.Name+": "+what+" on "+s.Cluster, " on "), "  now   " + strings.ReplaceAll(cmp.Or(detail, word), "\n", "\n        ")}
	if s.Pause != nil && word != "paused" {
		lines = append(lines, "        "+s.Pause.Describe(s.Schedule))
	}
	if held != "" {
		lines = append(lines, "  held  "+strings.ReplaceAll(held, "\n", "\n        "))
	}
	if !next.IsZero() {
		lines = append(lines, "  next  "+s.Stamp(next))
	}
	label := "  last  "
	for _, o := range slices.Backward(s.History) {
		lines, label = append(lines, label+s.Describe(o)), "        "
		if !history {
			break
		}
	}
	if p := s.Problem; p != nil {
		lines = append(lines, "  note  "+p.Saw+" ("+p.Name+")")
		if p.Accepted != "" {
			lines = append(lines, "        "+p.Accepted)
		}
	}
	if s.Conflict != nil {
		lines = append(lines, "  note  the controllers have different definitions of this schedule:\n        "+strings.ReplaceAll(s.Conflict.Text, "\n", "\n        "))
	}
	for _, item := range s.Undelivered {
		lines = append(lines, "  note  not delivered "+item.Describe())
	}
	_, err := fmt.Fprintln(a.Out, a.look().Hang(report.Clean(strings.Join(lines, "\n"))))
	return err
}

// firingObject is a future firing in the JSON form.
type firingObject struct {
	Type     string    `json:"type"`
	Schedule string    `json:"schedule"`
	Due      time.Time `json:"due"`
	Until    time.Time `json:"until,omitzero"`
	Blackout string    `json:"blackout,omitempty"`
}

func newScheduleNextCommand(a *app, o *runOptions) *cobra.Command {
	var count uint16
	cmd := &cobra.Command{
		Use: "next [NAME...]", Short: "Show when the schedules run next",
		Long: long(`Shows the next runs of the enabled schedules, with their time windows and blackout dates. The command reads only the
site files, so it ignores pauses.`, exitOK),
		RunE: func(cmd *cobra.Command, names []string) error {
			s, err := scheduler.Load(cmd.Context(), a.controller(o.network), o.request(a))
			if err != nil {
				return err
			}
			schedules, err := s.Schedules(names...)
			if err != nil {
				return err
			}
			return a.showFirings(nextFirings(schedules, a.Now(), int(count)))
		},
	}
	cmd.Flags().Uint16VarP(&count, "count", "n", 5, "show this `NUMBER` of runs for each schedule")
	return cmd
}

func nextFirings(schedules []schedule.Schedule, now time.Time, count int) []firingObject {
	var all []firingObject
	for _, s := range schedules {
		for n, due := 0, s.Next(now); s.Enabled && n < count && !due.IsZero(); n, due = n+1, s.Next(due) {
			f := firingObject{Type: "firing", Schedule: s.Name, Due: due}
			if f.Blackout, _ = s.Blackout.Covers(due); f.Blackout == "" {
				f.Until = s.Deadline(due, due)
			}
			all = append(all, f)
		}
	}
	slices.SortStableFunc(all, func(a, b firingObject) int { return a.Due.Compare(b.Due) })
	return all
}

func (a *app) showFirings(firings []firingObject) error {
	if len(firings) == 0 {
		a.note("no enabled schedule has an upcoming run")
	}
	var rows [][]string
	for _, f := range firings {
		if a.global.json {
			if err := report.WriteObject(a.Out, f); err != nil {
				return err
			}
			continue
		}
		window := "no limit"
		if f.Blackout != "" {
			window = "blackout: " + f.Blackout
		} else if !f.Until.IsZero() {
			window = "until " + f.Until.Format(schedule.TimeLayout)
		}
		rows = append(rows, []string{f.Due.Format(schedule.TimeLayout), f.Schedule, window})
	}
	if len(rows) == 0 {
		return nil
	}
	return report.Table(a.Out, []string{"due", "schedule", "window"}, rows, a.look())
}

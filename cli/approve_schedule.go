package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// schedulesToAnswer are the schedules that word names. Without a word, they are those that need approvals.
func schedulesToAnswer(site *runbooks.Document, word string) (names []string) {
	if site == nil {
		return nil
	}
	for _, s := range site.Schedules {
		matches := s.Approval != nil
		if word != "" {
			matches = word == s.Name || word == s.Family
		}
		if matches {
			names = append(names, s.Name)
		}
	}
	return names
}

// answerSchedule answers a schedule if nothing else that word may mean is waiting. It reports false if no schedule waits.
func (a *app) answerSchedule(ctx context.Context, c *controller.Controller, r controller.Request, names []string, word string, yes bool) (bool, error) {
	s, err := scheduler.Open(ctx, c, r)
	if err != nil && word == "" { // a run of this machine can still be answered
		c.View.Warn("cannot check whether a schedule is waiting: " + err.Error())
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer func() { _ = s.Close() }()
	statuses, err := s.List(ctx, names...)
	if err != nil {
		return false, err
	}
	var runs, waiting, choices []string
	var unread error
	for _, status := range statuses {
		switch {
		case status.Err != nil:
			unread = fmt.Errorf("cannot check whether schedule %s is waiting: %w", status.Name, status.Err)
		case status.Asks != "":
			runs = append(runs, status.Claim.Run)
		case status.AwaitsApproval():
			name := cmp.Or(word, status.Family, status.Name)
			waiting = lists.AppendNew(waiting, name)
			choices = append(choices, fmt.Sprintf("%s: %s is due %s", name, status.Terms(), status.Stamp(status.Question.Due)))
		}
	}
	if word == "" {
		if len(waiting) == 0 {
			if unread != nil {
				c.View.Warn(unread.Error())
			}
			return false, nil
		}
		if err := cmp.Or(unread, c.PullOpenRuns(ctx, r)); err != nil {
			return false, err
		}
		if runs, err = c.WaitingRuns(ctx, r); err != nil {
			return false, err
		}
	}
	for _, run := range runs {
		choices = append(choices, run+": "+c.OpenQuestion(run))
	}
	if len(runs)+len(waiting) > 1 {
		return false, invalid("several questions are open; specify the run or schedule:\n  %s", strings.Join(lists.Map(choices, report.Clean), "\n  "))
	}
	if len(runs) == 1 {
		return true, a.answerRun(ctx, c, r, runs[0], yes)
	}
	if word == "" {
		word = waiting[0]
	}
	return true, a.showEdited(s.Each(word, func(name string) (scheduler.Status, error) { return s.Approve(ctx, name, yes) }))
}

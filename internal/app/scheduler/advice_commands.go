package scheduler

import (
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// This file formats the pxrun commands that the scheduler suggests to the user. They repeat the schedule's arguments and
// the current options, so that they can be pasted into a shell.

// applyCommand is the command that runs a schedule's runbook on some clusters, with the values that are in effect here.
func (s *Scheduler) applyCommand(sch schedule.Schedule, clusters ...string) string {
	words := []string{"apply", sch.Runbook, "--cluster", shellescape.Quote(strings.Join(clusters, ","))}
	if len(sch.Limit) > 0 {
		words = append(words, "--limit", shellescape.Quote(strings.Join(sch.Limit, ",")))
	}
	for _, a := range s.Request(sch).Arguments {
		name, _, _ := strings.Cut(a, "=")
		if s.doc.SensitiveArgument(sch.Runbook, name) {
			a = name + "=..."
		}
		words = append(words, "--arg", shellescape.Quote(a))
	}
	return s.commandWithOptions(words...)
}

// rollbackCommand returns the command that rolls back a schedule's last upgrade, with the same guest policies.
func (s *Scheduler) rollbackCommand(sch schedule.Schedule) string {
	words := []string{"apply", rollbacks.RunbookName, "--cluster", shellescape.Quote(sch.Cluster)}
	for _, a := range s.Request(sch).Arguments {
		name, _, _ := strings.Cut(a, "=")
		isGuestPolicy := sch.Runbook == rollbacks.UpgradeRunbook && stock.Advised.Includes(name)
		if isGuestPolicy {
			words = append(words, "--arg", shellescape.Quote(a))
		}
	}
	return s.commandWithOptions(words...)
}

// commandWithOptions formats a command with the current --var-file and --accept options. It omits --var, because
// values are never printed.
func (s *Scheduler) commandWithOptions(words ...string) string {
	files, _ := controller.Absolute(s.siteRequest.VarFiles) // they were read
	for _, file := range files {
		words = append(words, "--var-file", shellescape.Quote(file))
	}
	for _, name := range s.siteRequest.Accept {
		words = append(words, permit.AcceptFlag, shellescape.Quote(name))
	}
	return s.command(words...)
}

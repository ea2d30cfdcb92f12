package controller

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// A rollback drains the same nodes as its upgrade, so it needs the same guest policies and overrides. stock.Advised lists
// these arguments. Their values have two sources in the upgrade's journal, of which the second wins:
//
//  1. The rollback command that the run's summary suggests. It includes the values that a site's own runbook has passed
//     to the built-in upgrade. An interrupted run has no summary.
//  2. The recorded --arg values, if the user has started the built-in upgrade directly.

// RollbackArguments returns the --arg values for the command that rolls an upgrade back: the upgrade's run ID, its
// guest policies and its overrides.
func RollbackArguments(upgrade *journal.Record) []string {
	given := suggestedArguments(upgrade)
	if upgrade.Runbook == rollbacks.UpgradeRunbook { // the arguments of another runbook may mean something else
		given = append(given, upgrade.Arguments...)
	}
	byName := map[string]string{}
	for _, argument := range given {
		if name := assignedName(argument); stock.Advised.Includes(name) {
			byName[name] = argument
		}
	}
	return append([]string{"run=" + upgrade.ID}, slices.Sorted(maps.Values(byName))...)
}

// suggestedArguments returns the --arg values of the rollback command in the upgrade's last summary.
func suggestedArguments(upgrade *journal.Record) (arguments []string) {
	for _, e := range upgrade.Events {
		if done, ok := e.Body.(event.RunDone); ok && done.Summary.Rollback != nil {
			arguments = slices.Clone(done.Summary.Rollback.Arguments)
		}
	}
	if !upgrade.BeganHere() { // a record from the nodes is not trusted
		return slices.DeleteFunc(arguments, unsafeValue.MatchString)
	}
	return arguments
}

package controller

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// RollbackArguments returns the --arg values for the command that rolls an upgrade back: the upgrade's run ID, its
// guest policies and its overrides.
func RollbackArguments(upgrade *journal.Record) []string {
	given := advisedArguments(upgrade)
	if upgrade.Runbook == rollbacks.Upgrade { // an interrupted run has no summary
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

// advisedArguments reads the command in a run's summary. It also has the policies that a site's own runbook has set.
func advisedArguments(upgrade *journal.Record) (arguments []string) {
	flags := ""
	for _, e := range upgrade.Events {
		if done, ok := e.Body.(event.RunDone); ok && done.Summary.Rollback != nil {
			flags = done.Summary.Rollback.Flags
		}
	}
	for _, found := range advisedArgument.FindAllStringSubmatch(flags, -1) {
		argument := found[1] + strings.ReplaceAll(found[2], `'\''`, "'") + found[3]
		beganHere := upgrade.Holder == ""
		if beganHere || !unsafeValue.MatchString(argument) { // a record from the nodes is not trusted
			arguments = append(arguments, argument)
		}
	}
	return arguments
}

// advisedArgument matches " --arg NAME=VALUE". Its groups are "NAME=", a shell-quoted value, and a bare value.
var advisedArgument = lazy.Compile(` --arg (\w+=)(?:'((?:'\\''|[^'])*)'|(\S+))`)

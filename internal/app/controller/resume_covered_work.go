package controller

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/runbooks"
)

// coversWork reports whether a later run of the same runbook did all the work of an old, unfinished run, so that the old
// run need not be resumed. The later run must have ended after the old run's last event, and have covered its hosts.
//
// Their inputs (--var and --arg) may differ in how the work is done, such as a longer timeout, but not in which work is
// done, such as another node. For a built-in runbook, pxrun knows which arguments select work. For the site's own
// runbooks it must guess from the values, so it also compares the tasks.
func coversWork(later, old *journal.Record) bool {
	if later.Ended == nil || later.Ended.At.Before(old.History.Last) {
		return false
	}
	hosts := hostsOfRun(later)
	if !containsAll(hosts, hostsOfRun(old)) {
		return false
	}
	before, after := inputsOfRun(old.Meta), inputsOfRun(later.Meta)
	if maps.Equal(before, after) || old.Runbook == rollbacks.UpgradeRunbook { // the latest upgrade of a node counts
		return true
	}
	if runbooks.IsBuiltIn(old.Runbook) {
		return !selectsOtherBuiltInWork(old.Runbook, before, after)
	}
	return !changedInputNamesMachine(before, after, hosts) && containsAll(tasksOfRun(later), tasksOfRun(old))
}

// selectingArguments choose the work of a built-in runbook. Its other arguments only say how the work is done.
var selectingArguments = []string{
	"abandon", "again", "except", "forget", "from", "hold", "kernel_only", "node", "only", "packages", "pools",
	"reboot", "run", "runbook", "skip", "start", "stop_after", "storage", "storages", "tags", "to",
}

func selectsOtherBuiltInWork(runbook string, before, after map[string]string) bool {
	differs := func(name string) bool { return before[name] != after[name] }
	// In a recovery, "guests" lists the guests to recover. Elsewhere it only says how a drain treats them.
	if strings.HasPrefix(runbook, "recover") && differs("guests") {
		return true
	}
	return slices.ContainsFunc(selectingArguments, differs)
}

// changedInputNamesMachine reports whether the old or the new value of a changed input names a host or a guest.
func changedInputNamesMachine(before, after map[string]string, hosts []string) bool {
	for _, inputs := range []map[string]string{before, after} {
		for name, value := range inputs {
			if before[name] != after[name] && namesMachine(value, hosts) {
				return true
			}
		}
	}
	return false
}

const lowestGuestID = 100

// namesMachine reports whether a value, or an item of it, is a host's name or could be a guest's ID.
func namesMachine(value string, hosts []string) bool {
	items := strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(`[]{}",:= `, r) })
	return slices.ContainsFunc(items, func(item string) bool {
		id, err := strconv.Atoi(item)
		couldBeGuestID := err == nil && id >= lowestGuestID
		return slices.Contains(hosts, item) || couldBeGuestID
	})
}

// hostsOfRun lists the hosts that a run was started for or that its tasks have read (Looked). It omits those that were
// skipped, because of --limit or because they were off.
func hostsOfRun(run *journal.Record) []string {
	hosts := slices.Concat(run.History.Hosts, run.History.Looked)
	if len(run.Limit) > 0 {
		hosts = lists.Filter(hosts, func(host string) bool { return slices.Contains(run.Limit, host) })
	}
	return except(hosts, lists.Map(run.History.Summary.Offline, func(n offline.Skipped) string { return n.Node }))
}

// tasksOfRun has an entry for each host of each task that was planned or started.
func tasksOfRun(run *journal.Record) (tasks []string) {
	for _, e := range run.Events {
		if started, ok := e.Body.(event.StepStarted); ok {
			tasks = append(tasks, lists.Map(started.Hosts, func(host string) string { return e.Step + " " + host })...)
		}
	}
	return tasks
}

// inputsOfRun returns the variables and arguments of the command line, by name. An argument without "=" is both key and value.
func inputsOfRun(m journal.Meta) map[string]string {
	inputs := map[string]string{}
	for name, value := range m.Vars {
		inputs[flagVar+name] = value
	}
	for _, argument := range m.Arguments {
		name, value, named := strings.Cut(argument, "=")
		if !named {
			value = argument
		}
		inputs[strings.TrimSpace(name)] = value
	}
	return inputs
}

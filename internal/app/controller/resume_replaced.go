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
	"github.com/pxrun/pxrun/runbooks"
)

// After a failed run, users often apply the runbook again instead of resuming. If that later run succeeds, it replaces
// the failed run, whose resume would only repeat old work. mayReplace compares the metadata of the two runs. coversWork
// then compares their journals: the hosts, the arguments and the tasks.

const lowestGuestID = 100

// selectingArguments choose the work of a built-in runbook. Its other arguments only say how the work is done.
var selectingArguments = []string{
	"abandon", "again", "except", "forget", "from", "hold", "kernel_only", "node", "only", "packages", "pools",
	"reboot", "run", "runbook", "skip", "start", "stop_after", "storage", "storages", "tags", "to",
}

func hasSucceeded(m journal.Meta) bool { return m.Ended != nil && isSuccess(m.Ended.Status) }

// ReplacedBy returns the ID of a later, successful run that has done the work of an unfinished run; "" if there is none.
func ReplacedBy(store *journal.Store, run journal.Meta) string {
	ids, err := store.IDs()
	if err != nil || hasSucceeded(run) {
		return ""
	}
	var old *journal.Record
	for _, id := range lists.Filter(ids, func(id string) bool { return id > run.ID }) {
		info, err := store.Info(id)
		if err != nil || !mayReplace(info.Meta, run) {
			continue
		}
		if old == nil {
			if old, err = store.Load(run.ID); err != nil {
				return "" // a resume reports the unreadable journal
			}
		}
		if later, err := store.Load(id); err == nil && coversWork(later, old) {
			return id
		}
	}
	return ""
}

func (c *Controller) refuseReplaced(store *journal.Store, run journal.Meta) error {
	later := ReplacedBy(store, run)
	if later == "" {
		return nil
	}
	return Invalid("run %s cannot be resumed: the later run %s of %s has succeeded on the same hosts.\n"+
		"To repeat the work, start a new run. To list the remaining temporary changes: pxrun release%s", run.ID, later, run.Runbook, c.Flags)
}

// mayReplace reports whether later is a successful run of the same runbook that selected at least the tasks of old.
func mayReplace(later, old journal.Meta) bool {
	if !hasSucceeded(later) || !later.Created.After(old.Created) || !sameProgram(later, old) {
		return false
	}
	return selectsAll(later.Tags, old.Tags) && selectsAll(later.Only, old.Only) && containsAll(old.SkipTags, later.SkipTags)
}

// sameProgram reports whether two runs used the same runbook or script of the same site.
func sameProgram(a, b journal.Meta) bool {
	if a.Command != b.Command || a.Runbook != b.Runbook || !sameMachines(a, b) {
		return false
	}
	scriptA, scriptB := a.Extra[extraScript], b.Extra[extraScript]
	if scriptA != scriptB && scriptA != "" && scriptB != "" { // a record from the nodes may lack the path
		return false
	}
	includes := func(all, part []string) bool {
		return !slices.ContainsFunc(part, func(file string) bool { return !shareFiles(all, []string{file}) })
	}
	// Another variable file may give the same host names other addresses.
	return (includes(a.Files, b.Files) || includes(b.Files, a.Files)) && containsAll(a.VarFiles, b.VarFiles)
}

// selectsAll reports whether a selection includes another one. An empty selection means everything.
func selectsAll(later, old []string) bool {
	return len(later) == 0 || (len(old) > 0 && containsAll(later, old))
}

// coversWork reports whether the journals show that later did all the work of old.
func coversWork(later, old *journal.Record) bool {
	if later.Ended == nil || later.Ended.At.Before(old.History.Last) {
		return false
	}
	hosts := hostsOfRun(later)
	if !containsAll(hosts, hostsOfRun(old)) {
		return false
	}
	before, after := inputsOfRun(old.Meta), inputsOfRun(later.Meta)
	if maps.Equal(before, after) {
		return true
	}
	if runbooks.IsBuiltIn(old.Runbook) {
		// Guest policies are a map, whereas a recovery selects its guests with a list.
		otherGuests := before["guests"] != after["guests"] && strings.HasPrefix(old.Runbook, "recover")
		return !otherGuests && !slices.ContainsFunc(selectingArguments, func(name string) bool { return before[name] != after[name] })
	}
	// The meaning of the site's own arguments is unknown. A changed value that names a machine probably selects other work.
	for _, inputs := range []map[string]string{before, after} {
		for name, value := range inputs {
			if before[name] != after[name] && namesMachine(value, hosts) {
				return false
			}
		}
	}
	return containsAll(tasksOfRun(later), tasksOfRun(old))
}

// hostsOfRun omits the hosts that the run has skipped, because of --limit or because they were off.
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

// inputsOfRun are the variables and arguments of the command line. A script's unnamed argument is its own name.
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

// namesMachine reports whether a value, or an item of it, is a host's name or could be a guest's ID.
func namesMachine(value string, hosts []string) bool {
	items := strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(`[]{}",:= `, r) })
	return slices.ContainsFunc(items, func(item string) bool {
		id, err := strconv.Atoi(item)
		return slices.Contains(hosts, item) || (err == nil && id >= lowestGuestID)
	})
}

func containsAll(all, part []string) bool { return len(except(part, all)) == 0 }

func except(all, unwanted []string) []string {
	sorted := slices.Sorted(slices.Values(unwanted))
	return lists.Filter(all, func(item string) bool {
		_, found := slices.BinarySearch(sorted, item)
		return !found
	})
}

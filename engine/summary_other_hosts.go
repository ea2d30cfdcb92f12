package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
)

// A task may change a host that is not one of its own: a task for a cluster's nodes also sets up the QDevice's server. That
// server gets no task result, but its changes belong in the run's summary.
//
// A record collects what one task has done in a run. It lists each change as a value of the type made: a host and a summary.

// recordOtherHostChanges stores the finished and unfinished changes of an outcome that are not on the task's own hosts.
func (rec *record) recordOtherHostChanges(o *outcome, ownHosts []string) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.doneElsewhere = append(rec.doneElsewhere, withoutChangesOnHosts(o.done, ownHosts)...)
	rec.notDoneElsewhere = append(rec.notDoneElsewhere, withoutChangesOnHosts(o.notDone, ownHosts)...)
}

func withoutChangesOnHosts(changes []made, hosts []string) []made {
	return slices.DeleteFunc(slices.Clone(changes), func(change made) bool { return slices.Contains(hosts, change.host) })
}

// summarizeOtherHosts adds the stored changes to the task's summary. The caller must hold rec.mu.
func (rec *record) summarizeOtherHosts(step *event.StepSummary) {
	for _, change := range rec.notDoneElsewhere {
		row := findOrAddHostRow(step, change.host, event.NotRun)
		row.NotDone = append(row.NotDone, change.summary)
	}
	for _, change := range rec.doneElsewhere {
		row := findOrAddHostRow(step, change.host, event.Changed)
		row.Done = append(row.Done, change.summary)
		step.Status = stepStatus(step.Status, event.Changed) // Merges the two statuses.
	}
}

func findOrAddHostRow(step *event.StepSummary, host string, statusIfNew event.Status) *event.HostSummary {
	if i := slices.IndexFunc(step.Hosts, func(h event.HostSummary) bool { return h.Host == host }); i >= 0 {
		return &step.Hosts[i]
	}
	step.Hosts = append(step.Hosts, event.HostSummary{Host: host, Status: statusIfNew})
	return &step.Hosts[len(step.Hosts)-1]
}

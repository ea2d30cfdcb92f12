package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
)

// recordOtherHostChanges stores the changes that a task makes outside its own hosts, for example on a QDevice's
// server. They appear in the run's summary, but the other hosts get no task result.
func (rec *record) recordOtherHostChanges(o *outcome, own []string) {
	others := func(all []made) []made {
		return slices.DeleteFunc(slices.Clone(all), func(m made) bool { return slices.Contains(own, m.host) })
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.doneElsewhere = append(rec.doneElsewhere, others(o.done)...)
	rec.notDoneElsewhere = append(rec.notDoneElsewhere, others(o.notDone)...)
}

// summarizeOtherHosts adds the changes on other hosts to the task's summary. The caller must hold rec.mu.
func (rec *record) summarizeOtherHosts(step *event.StepSummary) {
	row := func(host string, status event.Status) *event.HostSummary {
		i := slices.IndexFunc(step.Hosts, func(h event.HostSummary) bool { return h.Host == host })
		if i < 0 {
			i, step.Hosts = len(step.Hosts), append(step.Hosts, event.HostSummary{Host: host, Status: status})
		}
		return &step.Hosts[i]
	}
	for _, m := range rec.notDoneElsewhere {
		h := row(m.host, event.NotRun)
		h.NotDone = append(h.NotDone, m.summary)
	}
	for _, m := range rec.doneElsewhere {
		h := row(m.host, event.Changed)
		h.Done = append(h.Done, m.summary)
		step.Status = stepStatus(step.Status, event.Changed)
	}
}

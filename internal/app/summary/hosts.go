package summary

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
)

// Progress says how far a run has come on a host.
type Progress string

// The values of Progress. A node that is not part of the run has none.
const (
	NotStarted Progress = "not started"
	Unfinished Progress = "not finished"
	Failed     Progress = "failed"
	Skipped    Progress = "skipped"
	Done       Progress = "done"
)

// Host is the state of one host. Its State is "" unless the run has drained a node of its cluster.
type Host struct {
	nodestate.Node
	Progress Progress
}

func (h Host) text() string {
	untouched := h.Progress == NotStarted || h.Progress == Skipped
	switch {
	case h.State == "":
		return string(h.Progress)
	case h.State == nodestate.InService && untouched:
		return h.Text() + ", " + string(h.Progress)
	}
	return h.Text()
}

// Hosts are the states of the hosts of a run.
type Hosts []Host

// With names the hosts that have made some progress.
func (all Hosts) With(progress ...Progress) []string {
	matching := lists.Filter(all, func(h Host) bool { return slices.Contains(progress, h.Progress) })
	return lists.Map(matching, func(h Host) string { return h.Name })
}

// Lines has one line for each state, such as "pve1, pve2: upgraded, in service".
func (all Hosts) Lines() []string {
	var texts []string
	names := map[string][]string{}
	for _, h := range all {
		texts = lists.AppendNew(texts, h.text())
		names[h.text()] = append(names[h.text()], h.Name)
	}
	return lists.Map(texts, func(text string) string { return humanize.Few(names[text], 2*mostNames) + ": " + text })
}

// HostsText has the states of all hosts on one line; "" without hosts.
func (r Run) HostsText() string {
	if len(r.Hosts) == 0 {
		return ""
	}
	title := "Hosts: "
	if r.Drains {
		title = "Nodes: "
	}
	return title + strings.Join(r.Hosts.Lines(), "; ") + "."
}

type hostLog struct {
	rolling map[string]Progress // in the latest rolling block
	changed map[string]bool
}

func (l *hostLog) add(e event.Event) {
	if l.rolling == nil {
		l.rolling = map[string]Progress{}
		l.changed = map[string]bool{}
	}
	switch b := e.Body.(type) {
	case event.ChangeStarted:
		l.changed[e.Host] = l.changed[e.Host] || !b.Change.CacheOnly
	case event.BlockPlanned:
		for _, host := range b.Order {
			l.rolling[host] = cmp.Or(l.rolling[host], NotStarted)
		}
	case event.NodeStarted:
		l.rolling[e.Host] = Unfinished
	case event.NodeDone:
		l.rolling[e.Host] = afterBlock(l.rolling[e.Host], b.Status)
	}
}

func afterBlock(before Progress, s event.Status) Progress {
	before = cmp.Or(before, NotStarted)
	switch {
	case s == event.Skipped && (before == NotStarted || before == Skipped):
		return Skipped
	case Succeeded(s): // a resume skips the hosts on which no work remains
		return Done
	case s == event.Failed, s == event.Unreachable:
		return Failed
	}
	return before
}

func (l *hostLog) list(end event.RunDone) Hosts {
	progress := l.byTasks(end.Summary)
	for host, p := range l.rolling {
		if p != Done || progress[host] != Failed { // a task after the block may have failed
			progress[host] = p
		}
	}
	var all Hosts
	for _, n := range end.Summary.Nodes {
		all = append(all, Host{n, progress[n.Name]})
		delete(progress, n.Name)
	}
	delete(progress, "")
	for _, name := range slices.Sorted(maps.Keys(progress)) {
		all = append(all, Host{nodestate.Node{Name: name}, progress[name]})
	}
	return all
}

func (l *hostLog) byTasks(s event.Summary) map[string]Progress {
	progress := map[string]Progress{}
	for _, step := range s.Steps {
		for _, h := range step.Hosts {
			progress[h.Host] = l.afterTask(cmp.Or(progress[h.Host], Skipped), h)
		}
	}
	return progress
}

func (l *hostLog) afterTask(before Progress, h event.HostSummary) Progress {
	finished := Succeeded(h.Status) || IsHandled(h.Status)
	switch {
	case before == Failed, h.Status == event.Skipped:
		return before
	case h.Status == event.Failed, h.Status == event.Unreachable:
		return Failed
	case finished && before == Skipped:
		return Done
	case finished:
		return before
	case l.changed[h.Host]:
		return Unfinished
	}
	return NotStarted
}

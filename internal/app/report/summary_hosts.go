package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
)

// This file writes the table of a summary, which counts the outcomes of each host.

// tableHosts is how many hosts without trouble the summary lists one by one.
const tableHosts = 20

// hostTally counts a host's tasks by how they ended.
type hostTally struct {
	host   string
	counts map[event.Status]int
	done   int // changes made
}

func (h hostTally) troubled() bool {
	return h.counts[event.Failed]+h.counts[event.Refused]+h.counts[event.Unreachable]+h.counts[event.Cancelled]+h.counts[event.NotRun] > 0
}

func tally(steps []event.StepSummary, order []string) []hostTally {
	byHost := map[string]*hostTally{}
	var tallies []*hostTally
	get := func(host string) *hostTally {
		if byHost[host] == nil {
			byHost[host] = &hostTally{host: host, counts: map[event.Status]int{}}
			tallies = append(tallies, byHost[host])
		}
		return byHost[host]
	}
	for _, host := range order {
		get(host)
	}
	for _, step := range steps {
		for _, h := range step.Hosts {
			t := get(h.Host)
			t.counts[h.Status]++
			t.done += len(h.Done)
		}
	}
	var all []hostTally
	for _, t := range tallies {
		if len(t.counts) > 0 {
			all = append(all, *t)
		}
	}
	return all
}

// table has a row for each host: its share of the changes, and its tasks by how they ended.
func (t transcript) table(tallies []hostTally) []string {
	if len(tallies) == 0 {
		return nil
	}
	columns := []event.Status{event.Skipped, event.Rescued, event.Ignored, event.Failed, event.Refused, event.Unreachable, event.Cancelled, event.NotRun}
	columns = slices.DeleteFunc(columns, func(s event.Status) bool {
		return !slices.ContainsFunc(tallies, func(h hostTally) bool { return h.counts[s] > 0 })
	})
	var shown []hostTally
	hiddenChanges := 0
	width := len("host")
	for _, h := range tallies {
		if len(tallies) > tableHosts && !h.troubled() {
			hiddenChanges += h.done
			continue
		}
		shown = append(shown, h)
		width = max(width, textWidth(h.host))
	}
	head := []string{"", pad("host", width), changesColumn, tasksColumn}
	for _, s := range columns {
		head = append(head, statusWord(s))
	}
	lines := []string{"", t.paint(dim, strings.Join(head, "  ")+"    time")}
	for _, h := range shown {
		lines = append(lines, t.row(h, columns, width))
	}
	if hidden := len(tallies) - len(shown); hidden > 0 {
		rest := fmt.Sprintf("  and %s without problems, with %s", Count(hidden, "host"), Count(hiddenChanges, "change"))
		lines = append(lines, t.paint(dim, rest))
	}
	return lines
}

// The columns that the table always has.
const (
	changesColumn = "changes"
	tasksColumn   = "tasks done"
)

func (t transcript) row(h hostTally, columns []event.Status, width int) string {
	var row strings.Builder
	figure := func(heading string, n int, r role) {
		text := t.paint(r, fmt.Sprint(n))
		if n == 0 {
			text = t.paint(dim, t.pick("–", "-"))
		}
		row.WriteString("  " + pad("", len(heading)-textWidth(text)) + text)
	}
	row.WriteString("  " + pad(h.host, width))
	figure(changesColumn, h.done, caution)
	figure(tasksColumn, h.counts[event.Changed]+h.counts[event.OK], plain)
	for _, s := range columns {
		figure(statusWord(s), h.counts[s], statusRole(s))
	}
	fmt.Fprintf(&row, "  %6s", Duration(t.times[h.host]))
	return row.String()
}

package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/behind"
	"github.com/pxrun/pxrun/internal/pve/health"
)

var updateTitles = []string{"updates", "security", "lists", "restart", "patched"}

// updateRow is a machine in the table of updates.
type updateRow struct {
	mark, name string
	role       role
	// cells are empty for a machine that was not read.
	cells []string
	notes []string
}

// Updates shows which machines are behind. broken are the sites that cannot be loaded.
func Updates(w io.Writer, machines []behind.Machine, broken []Cluster, l Look) error {
	l.Width = cmp.Or(l.Width, 80)
	var lines []string
	for _, c := range broken {
		lines = append(lines, l.beside("Error: ", bad, "site "+c.Site+": "+c.Err.Error())...)
	}
	if len(machines) == 0 {
		return writeLines(w, lines)
	}
	var clusters []string
	for _, m := range machines {
		clusters = lists.AppendNew(clusters, m.Cluster)
	}
	namesCluster := len(lists.Without(clusters, "")) > 1
	rows := lists.Map(machines, func(m behind.Machine) updateRow { return l.updateRow(m, namesCluster) })
	lines = append(lines, l.updateTable(rows)...)
	lines = append(lines, "", l.Fold(countMachines(machines))+l.labRemark())
	if slices.ContainsFunc(rows, func(row updateRow) bool { return row.cells != nil && strings.HasSuffix(row.cells[0], "+") }) {
		lines = append(lines, l.Fold(`A count with "+" is a minimum, because the package lists are old or incomplete.`))
	}
	return writeLines(w, lines)
}

func countMachines(machines []behind.Machine) string {
	counts, total := map[behind.State]int{}, 0
	for _, m := range machines {
		if m.Kind != behind.Guests {
			counts[m.State]++
			total++
		}
	}
	var parts []string
	for _, state := range behind.States {
		if n := counts[state]; n > 0 && state == behind.Template {
			parts = append(parts, Count(n, "template"))
		} else if n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", state))
		}
	}
	text := Count(total, "machine") + ": " + strings.Join(parts, ", ") + "."
	if total < len(machines) {
		text += " Guests may be missing."
	}
	return text
}

func (l Look) updateRow(m behind.Machine, namesCluster bool) updateRow {
	path := []string{m.Site, "", m.String()}
	if namesCluster {
		path[1] = m.Cluster
	}
	row := updateRow{mark: " ", name: Clean(strings.Join(lists.Without(path, ""), "/"))}
	switch m.State {
	case behind.Behind:
		row.mark, row.role = "!", caution
	case behind.Unknown:
		row.mark, row.role = "?", caution
	case behind.Current:
		row.mark, row.role = l.pick("✓", "+"), good
	default:
		row.notes = []string{string(m.State)}
		return row
	}
	if m.Updates == nil && m.State == behind.Unknown {
		row.notes = []string{"unknown: " + m.Reason}
		return row
	}
	row.cells, row.notes = l.updateCells(m), l.updateNotes(m)
	return row
}

func (l Look) updateCells(m behind.Machine) []string {
	const unknown = "unknown"
	updates, security, age, patched := unknown, unknown, unknown, l.pick("–", "-")
	if u := m.Updates; u != nil {
		updates = lowerBound(health.Tally{N: len(u.Packages), Partial: u.Incomplete != ""})
		security = lowerBound(health.Tally{N: len(u.Security), Partial: u.Incomplete != "" || u.Security == nil && len(u.Packages) > 0})
		if !u.Fetched.IsZero() {
			age = listsAge(u.Age)
		}
	}
	if !m.Patched.IsZero() {
		patched = m.Patched.Local().Format(time.DateOnly)
	}
	return []string{updates, security, age, dueRestart(m.Reboot), patched}
}

func dueRestart(r *behind.Reboot) string {
	switch {
	case r == nil:
		return "unknown"
	case r.Due:
		return "reboot"
	case len(r.Outdated) > 0:
		return "services"
	case r.OutdatedUnknown:
		return "unknown"
	}
	return "no"
}

// updateNotes are the lines below a row. A count with "+" needs none for old lists, because the row shows their age.
func (l Look) updateNotes(m behind.Machine) (notes []string) {
	isExplained := m.Updates != nil && len(m.Updates.Packages) > 0 && m.Reason == health.OutdatedLists(m.Updates.Age)
	if m.Reason != "" && !isExplained {
		notes = append(notes, m.Reason)
	}
	if m.Unfinished != "" {
		notes = append(notes, m.Unfinished)
	}
	list := func(label string, names []string) {
		most := 3
		if l.Whole {
			most = len(names)
		}
		if len(names) > 0 {
			notes = append(notes, label+": "+humanize.Few(names, most))
		}
	}
	if l.Whole && m.Updates != nil {
		list("security", m.Updates.Security)
		list("updates", lists.Without(m.Updates.Packages, m.Updates.Security...))
	}
	list("kept back", m.KeptBack)
	list("held or phased", m.Held)
	if m.Reboot != nil {
		list("outdated until a restart", m.Reboot.Outdated)
	}
	if l.Whole && m.Reboot != nil {
		list("reboot", m.Reboot.Reasons)
	}
	return notes
}

// updateTable never shortens a name. A name that is too long for its column gets a line of its own.
func (l Look) updateTable(rows []updateRow) []string {
	const gap, title = 2, "machine"
	widths := lists.Map(updateTitles, textWidth)
	for _, row := range rows {
		for i, text := range row.cells {
			widths[i] = max(widths[i], textWidth(text))
		}
	}
	space, nameWidth := l.Width-gap, len(title)
	for _, width := range widths {
		space -= gap + width
	}
	for _, row := range rows {
		if width := textWidth(row.name); width <= space {
			nameWidth = max(nameWidth, width)
		}
	}
	join := func(cells []string) (line string) {
		for i, text := range cells {
			line += pad(text, widths[i]+gap)
		}
		return strings.TrimRight(line, " ")
	}
	indent := pad("", gap+nameWidth+gap)
	lines := []string{l.paint(dim, pad("  "+title, len(indent))+join(updateTitles))}
	for _, row := range rows {
		var right []string
		if row.cells != nil {
			right = append(right, indent+join(row.cells))
		}
		for _, note := range row.notes {
			right = append(right, l.beside(indent, dim, note)...)
		}
		head := l.paint(row.role, row.mark) + " " + row.name
		if textWidth(row.name) > nameWidth {
			lines = append(lines, head)
		} else {
			right[0] = pad(head, len(indent)) + right[0][len(indent):]
		}
		lines = append(lines, right...)
	}
	return lines
}

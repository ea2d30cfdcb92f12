package report

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// failureRow is a row of the table of failures, for the terminal and for pages.
type failureRow struct {
	Lost, Quorum, Storage string
	Survived, Undecided   bool
	Effects               []string
}

// Failures shows what happens after each single failure.
func Failures(w io.Writer, clusters []Cluster, l Look) error {
	l.Width = cmp.Or(l.Width, 80)
	var lines, notes []string
	for i, c := range clusters {
		if i > 0 {
			lines = append(lines, "")
		}
		if c.Site != "" {
			lines = append(lines, l.paint(strong, "Site "+Clean(c.Site)))
		}
		if c.Err != nil {
			lines = append(lines, l.beside("Error: ", bad, c.Err.Error())...)
			continue
		}
		lines = append(lines, l.failuresOf(c.Report)...)
		notes = lists.AppendNew(notes, c.Report.FailureNotes...)
	}
	if len(notes) > 0 {
		legend := l.failureMark(failureRow{Survived: true}) + " means that quorum and storage hold, " +
			"and that all running HA guests still run afterwards. For a row with ?, pxrun cannot tell."
		lines = append(lines, "", l.Fold(legend), l.Fold(Clean(strings.Join(notes, " "))))
	}
	return writeLines(w, lines)
}

func (l Look) failuresOf(r health.Report) []string {
	lines := []string{l.statusHead(r)[0] + l.labRemark()}
	if problems := lists.Filter(r.Findings, pve.Finding.Counts); len(problems) > 0 {
		lines = append(lines, l.Advice("The cluster has "+Count(len(problems), "problem")+" now: see pxrun status"))
	}
	if len(r.Failures) == 0 {
		return append(lines, l.failureSummary(r)...)
	}
	lines = append(lines, "")
	return append(lines, l.failureTable(l.failureRows(r.Failures))...)
}

func (l Look) failureMark(row failureRow) string {
	switch {
	case row.Survived:
		return l.paint(good, l.pick("✓", "+"))
	case row.Undecided:
		return l.paint(caution, "?")
	}
	return l.statusSymbol(event.Failed)
}

func (l Look) failureTable(rows []failureRow) []string {
	const gap = 2
	titles := []string{"loss of", "quorum", "storage", "what happens"}
	width := map[int]int{0: len(titles[0]), 1: len(titles[1]), 2: len(titles[2])}
	for _, row := range rows {
		for _, line := range wrap(row.Lost, least) {
			width[0] = max(width[0], textWidth(line))
		}
	}
	width[3] = max(l.Width-width[0]-width[1]-width[2]-gap*len(titles), least)
	columns := make([]module.Column, len(titles))
	shown := []int{0, 1, 2, 3}
	lines := l.cells(dim, columns, titles, shown, width)
	for _, row := range rows {
		effects := lists.Map(row.Effects, func(text string) string { return strings.Join(wrap(text, width[3]-gap), "\n  ") })
		cells := l.cells(plain, columns, []string{row.Lost, row.Quorum, row.Storage, strings.Join(effects, "\n")}, shown, width)
		cells[0] = l.failureMark(row) + cells[0][1:]
		lines = append(lines, cells...)
	}
	return lines
}

func (l Look) failureRows(rows []failure.Row) []failureRow {
	return lists.Map(rows, func(row failure.Row) failureRow {
		guests := slices.Concat(
			l.guestEffects("HA restarts", row.Restarted), l.guestEffects("down:", row.Down),
			l.guestEffects("hanging:", row.Hung), l.guestEffects("waiting:", row.Paused),
		)
		for _, d := range row.Unknown {
			guests = append(guests, "unknown: "+d.Why)
		}
		if len(guests) == 0 {
			guests = []string{"no guest stops"}
		}
		state := func(holds bool, about failure.Aspect) string {
			switch {
			case !holds:
				return "LOST"
			case slices.ContainsFunc(row.Unknown, func(d failure.Doubt) bool { return d.About == about }):
				return "?"
			}
			return "holds"
		}
		quorum := state(row.Quorum, failure.OfQuorum)
		if row.Standalone {
			quorum = "-"
		}
		return failureRow{
			Lost: Clean(strings.Join(lostParts(row), " or ")), Quorum: quorum, Storage: state(row.Storage, failure.OfStorage),
			Survived: row.Survived, Undecided: row.Undecided, Effects: lists.Map(slices.Concat(row.Reasons, guests), Clean),
		}
	})
}

func lostParts(row failure.Row) []string {
	if row.Kind == failure.QDevice {
		return []string{"QDevice"}
	}
	if row.Kind == failure.Cut {
		return []string{"the line between locations"}
	}
	prefix := map[failure.Kind]string{failure.Link: "link ", failure.StorageServer: "server ", failure.Storage: "storage "}[row.Kind]
	return lists.Map(row.Parts, func(part string) string { return prefix + part })
}

// guestEffects has one text for the guests of each reason.
func (l Look) guestEffects(label string, guests []failure.Guest) []string {
	most := 6
	if l.Whole {
		most = math.MaxInt
	}
	var reasons []string
	byReason := map[string][]string{}
	ages := map[string]time.Duration{}
	for _, g := range guests {
		ages[g.Why] = max(ages[g.Why], g.ReplicaAge)
		reasons = lists.AppendNew(reasons, g.Why)
		byReason[g.Why] = append(byReason[g.Why], g.SID)
	}
	return lists.Map(reasons, func(why string) string {
		text := label + " " + humanize.Few(byReason[why], most)
		if ages[why] > 0 {
			why += "; loses up to " + humanize.Duration(ages[why]) + " of data"
		}
		if why != "" {
			text += " (" + why + ")"
		}
		return text
	})
}

// failureSummary is the one line of a plain status.
func (l Look) failureSummary(r health.Report) []string {
	label := l.label("Failures")
	if r.FailuresUnknown != "" {
		return l.beside(label, dim, "not predicted: "+r.FailuresUnknown)
	}
	total := 0
	var fatal, unknown []string
	for _, row := range r.Failures {
		total += len(lostParts(row))
		if row.Undecided {
			unknown = append(unknown, lostParts(row)...)
		} else if !row.Survived {
			fatal = append(fatal, lostParts(row)...)
		}
	}
	switch {
	case total == 0:
		return nil
	case len(fatal) > 0:
		return l.beside(label, caution, "does not survive the loss of "+describeParts(fatal)+" (see --failures)")
	case len(unknown) > 0:
		return l.beside(label, caution, "unknown for the loss of "+describeParts(unknown)+" (see --failures)")
	}
	return l.beside(label, good, fmt.Sprintf("survives each of %d single failures (see --failures)", total))
}

// describeParts names the first of some parts, which may be of different kinds.
func describeParts(parts []string) string {
	if len(parts) == 1 {
		return parts[0]
	}
	return humanize.Count(len(parts), "part") + ", such as " + parts[0]
}

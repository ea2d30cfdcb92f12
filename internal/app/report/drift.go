package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Drift writes a comparison: the differences by task, what is undeclared, the findings, what is unknown, and the verdict.
func Drift(w io.Writer, r *drift.Report, l Look) error {
	v := &driftView{Look: l}
	v.differences(r.Differences)
	v.remarks(r)
	warn := func(text string) { v.heading(l.paint(caution, "!") + " " + l.paint(strong, text)) }
	switch {
	case len(r.Differences)+len(r.Findings) > 0:
		warn("Drift: " + r.Summary() + ".")
	case len(r.Unknown) > 0:
		v.heading(l.Title("Drift is not known: "+Count(len(r.Unknown), "part")+" could not be compared.", event.Failed))
	case len(r.Access) > 0:
		warn(matchesBut(undeclaredRights(r.Access)))
	case len(r.Devices) > 0:
		warn(matchesBut(Count(len(r.Devices), "undeclared device")))
	case r.Partial != nil:
		v.heading(l.Title("The selected tasks match the configuration.", event.OK))
	default:
		v.heading(l.Title("No drift.", event.OK))
	}
	v.lines = append(v.lines, l.partial(r.Partial)...)
	if len(r.Runbooks) > 0 {
		v.text(2, dim, fmt.Sprintf("Compared %s of %s%s. Nothing was changed.",
			Count(r.Tasks, "task"), strings.Join(r.Runbooks, ", "), l.where()))
	}
	return writeLines(w, v.lines)
}

// ClusterDrift is the comparison of one cluster among several. Report is nil if there is none.
type ClusterDrift struct {
	Row
	Report *drift.Report
}

// Drifts writes a line for each cluster, and then once each difference that several have.
func Drifts(w io.Writer, all []ClusterDrift, l Look) error {
	type entry struct {
		drift.Difference // without its cluster and host
		text             string
	}
	var entries folded[entry]
	var rows []Row
	hosts := map[entry][]string{}
	for _, c := range all {
		if rows = append(rows, c.Row); c.Report == nil {
			continue
		}
		for _, d := range c.Report.Differences {
			e := entry{Difference: d}
			if e.Cluster, e.Host = "", ""; d.Host != "" {
				hosts[e] = lists.AppendNew(hosts[e], d.Host)
			}
			entries.add(e, c.Cluster)
		}
		one := &driftView{Look: l}
		if one.remarks(c.Report); len(one.lines) > 0 || c.Report.Partial != nil {
			entries.add(entry{text: strings.Join(append(one.lines, l.partial(c.Report.Partial)...), "\n")}, c.Cluster)
		}
	}
	v := &driftView{Look: l}
	for _, s := range entries.sections(len(all)) {
		var differences []drift.Difference
		var texts []string
		for _, e := range s.keys {
			if d := e.Difference; e.text == "" {
				d.Host = l.hosts(hosts[e], 3)
				differences = append(differences, d)
			} else {
				texts = append(texts, "", e.text)
			}
		}
		v.heading(l.paint(accent, l.Fold("On "+s.names)))
		v.differences(differences)
		v.lines = append(v.lines, texts...)
	}
	v.heading("Nothing was changed.")
	if err := Clusters(w, "Drift of "+Count(len(all), "cluster"), rows, l); err != nil {
		return err
	}
	return writeLines(w, slices.Insert(v.lines, 0, ""))
}

// DriftResult sums a comparison up for the line of its cluster.
func DriftResult(r *drift.Report) string {
	if len(r.Differences)+len(r.Findings) == 0 && len(r.Unknown) > 0 {
		reason, _, _ := strings.Cut(r.Unknown[0].Reason, "\n")
		return "not known: " + reason
	}
	if len(r.Access) > 0 {
		return r.Summary() + "; " + undeclaredRights(r.Access)
	}
	return r.Summary()
}

type driftView struct {
	Look
	lines []string
}

func (v *driftView) differences(all []drift.Difference) {
	var last drift.Difference
	for _, d := range all {
		v.difference(d, last)
		last = d
	}
}

// remarks are what follows the differences.
func (v *driftView) remarks(r *drift.Report) {
	v.list("Some objects that are listed as undeclared may in fact be declared by these tasks and runbooks:", r.Caveats)
	v.list("Guest devices that no task declares:", r.Devices)
	if found := v.undeclaredAccess(r.Access, len(r.Access)); found != nil {
		v.heading(found[0])
		v.lines = append(v.lines, found[1:]...)
	}
	if found := v.notInEffect(r.Findings, ""); len(found) > 0 {
		v.heading(found[1])
		v.lines = append(v.lines, found[2:]...)
	}
	v.unknown(r.Unknown)
	v.list("Not compared:", r.LeftOut)
}

func (v *driftView) heading(text string) {
	if len(v.lines) > 0 {
		v.lines = append(v.lines, "")
	}
	v.lines = append(v.lines, text)
}

func (v *driftView) text(indent int, r role, text string) {
	v.lines = append(v.lines, v.beside(pad("", indent), r, text)...)
}

func (v *driftView) list(title string, items []string) {
	if len(items) > 0 {
		v.heading(v.paint(dim, title))
	}
	for _, item := range items {
		v.text(2, dim, item)
	}
}

// difference leaves out the headings that it shares with the one before.
func (v *driftView) difference(d, last drift.Difference) {
	if d.Kind == drift.Undeclared {
		if last.Kind != d.Kind || last.Cluster != d.Cluster {
			v.heading(v.paint(strong, strings.TrimSuffix("Undeclared in cluster "+d.Cluster, " in cluster ")))
		}
		v.text(2, plain, d.Object)
		if d.About != "" {
			v.text(4, dim, d.About)
		}
		return
	}
	if d.Place != last.Place {
		v.heading(v.paint(strong, Clean(d.Label())) + "  " + v.paint(dim, d.Module))
	}
	switch {
	case d.Field == "":
		v.text(2, caution, fmt.Sprintf("%s: %s", d.Object, d.Kind))
		v.text(4, dim, "apply would "+d.Fix)
		return
	case d.Place != last.Place || d.Object != last.Object:
		v.text(2, caution, fmt.Sprintf("%s: %s", d.Object, d.Kind))
	}
	switch {
	case d.Hidden():
		v.text(4, plain, d.Field+": differs; the values are secret")
	case strings.Contains(d.Declared+d.Found, "\n"):
		v.text(4, plain, d.Field+" (- declared, + found)")
		for _, line := range v.textDiff(d.Declared, d.Found) {
			v.lines = append(v.lines, "      "+line)
		}
	default:
		v.text(4, plain, d.Field)
		for _, side := range [][2]string{{"declared", d.Declared}, {"found   ", d.Found}} {
			v.lines = append(v.lines, hang("      "+v.paint(dim, side[0])+"  "+drift.Quote(side[1]), v.Width, 16)...)
		}
	}
}

// unknown names each reason once, with its places.
func (v *driftView) unknown(all []drift.Unknown) {
	var reasons folded[string]
	for _, u := range all {
		reasons.add(u.Reason, u.Label())
	}
	if len(all) > 0 {
		v.heading(v.paint(strong, "Could not be compared"))
	}
	const few = 6
	for _, reason := range reasons.keys {
		names := reasons.on[reason]
		if len(names) > few && !v.Whole {
			names = append(names[:few], fmt.Sprintf("and %d more (-v shows them)", len(names)-few))
		}
		v.text(2, bad, strings.Join(names, ", "))
		v.text(4, plain, reason)
	}
}

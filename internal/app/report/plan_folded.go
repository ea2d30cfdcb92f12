package report

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/textdiff"
)

const (
	foldAbove = 60             // lines of a plan on a terminal
	anyHost   = "\x00host\x00" // never shown: see showFirstHost
	legend    = "\n(+N): N more settings of the new object are not shown."
	// textLegend is honest about files: what a text permits cannot be told from its path.
	textLegend = "\n(+N lines): new content is not shown. pxrun cannot determine whether it grants access."
)

// fitting renders a plan, and renders it again folded if it is too long for a terminal and that shortens it.
func (l Look) fitting(render func(folded bool) string) string {
	text := render(false)
	if lines := strings.Count(text, "\n"); l.isScreen() && lines > foldAbove {
		if folded := render(true); strings.Count(folded, "\n") < lines*9/10 {
			return folded
		}
	}
	return text
}

// row is a change in a folded plan.
type row struct {
	changeGroup
	// details are always shown: see essentials. optional are shown as far as the line has room, and the rest is counted.
	details, optional []string
	texts             []string // the lines of new texts, which are left out
	hidden            int      // settings that are left out
	varies            bool     // what is left out is not the same on all hosts
	others            []string // what other hosts have in place of some details
	portable          *row     // see general
}

// rowOf decides what may be left out: only the contents of something new that costs nothing, unless its module insists.
func (l Look) rowOf(g changeGroup) row {
	g.Summary = l.masked(g.Summary)
	r := row{changeGroup: g, details: changeNotes(g.Change)}
	if len(g.Impact.Packages) > 0 {
		return r
	}
	fresh := g.Action == module.Create && g.Before == nil && len(r.details) == 0 && !g.Impact.Opaque && g.Loss() == ""
	before, after := asObjects(g.Change)
	for _, key := range differingKeys(before, after) {
		folds := fresh && !slices.ContainsFunc(g.Impact.Access, func(pattern string) bool {
			matches, _ := path.Match(pattern, path.Base(key))
			return matches
		})
		field := show(key) + ": " + Look{Unicode: l.Unicode}.arrow(before[key], after[key])
		field = strings.TrimPrefix(l.masked(field), ": ")
		switch was, is, text := texts(before[key], after[key]); {
		case text && folds:
			r.texts = append(r.texts, strings.Split(l.masked(strings.TrimSuffix(is, "\n")), "\n")...)
		case text && len(after) > 1:
			r.details = append(append(r.details, "\n"+show(key)+":"), l.essentials(was, is)...)
		case text:
			r.details = append(r.details, l.essentials(was, is)...)
		case !folds:
			r.details = append(r.details, field)
		case !hasWord(g.Summary, show(after[key])):
			r.optional = append(r.optional, field)
		}
	}
	return r
}

func (l Look) masked(text string) string {
	if l.Mask == nil {
		return text
	}
	return l.Mask(text)
}

// essentials are the changed lines of a text, each run of them below its heading in the file. A line break in front of
// one starts a line of the plan. The further lines of a new paragraph have none, so they share a line.
func (l Look) essentials(before, after string) (lines []string) {
	diff := textdiff.Unified(before, after)
	tabs := onlyBlanksDiffer(diff)
	heading, blank, joins, inside := "", true, false, false
	for i, line := range diff {
		sign, text := line[:1], l.masked(textdiff.Visible(line[1:], tabs))
		switch empty := strings.TrimSpace(text) == ""; {
		case len(lines) >= diffLines:
			return append(lines, "\n"+restOfDiff(diff[i:]))
		case sign == "@":
			heading, blank, joins, inside = "", i == 0, false, false
		case sign == " ":
			if inside = inside && leadingSpace(text) != ""; !inside && (heading == "" || leadingSpace(text) == "") {
				heading = text
			}
			blank, joins = empty, false
		case empty: // the paragraph of a [section] goes on after an empty line
			blank, joins = true, joins && strings.HasPrefix(diff[i-1], "+[")
		case sign == "+" && joins:
			lines, blank = append(lines, strings.TrimSpace(text)), false
		default:
			if !blank && heading != "" {
				lines, inside = append(lines, "\n "+heading), leadingSpace(heading) == ""
			}
			lines = append(lines, "\n"+sign+text)
			heading, blank, joins = "", false, sign == "+" && blank
		}
	}
	if len(lines) == 0 {
		return []string{"only empty lines differ"}
	}
	return lines
}

// absorb lets a row stand for that of another host too, if they differ in the host's name and a few values at most.
func (r *row) absorb(o row) bool {
	if len(o.hosts) > 1 || slices.Contains(r.hosts, o.Host) || len(r.details) != len(o.details) || o.Impact.Opaque ||
		r.Action != o.Action || r.Risk != o.Risk || r.hidden+len(r.optional) != len(o.optional) ||
		len(r.texts) != len(o.texts) || len(o.details) > diffLines { // the ends of long diffs are not compared
		return false
	}
	mine, theirs := *r, *o.portable
	if len(r.hosts) == 1 { // a name that several hosts have in their texts is meant as it stands
		mine = *r.portable
	}
	var instead []string
	for i, line := range theirs.details {
		if line == mine.details[i] {
			continue
		}
		if strings.HasPrefix(line, "\n") != strings.HasPrefix(mine.details[i], "\n") {
			return false
		}
		instead = append(instead, spaced(strings.TrimPrefix(o.details[i], "\n+")))
	}
	if mine.Summary != theirs.Summary || mine.condition != theirs.condition || len(instead) > len(o.details)/3 {
		return false
	}
	common := slices.DeleteFunc(mine.optional, func(field string) bool { return !slices.Contains(theirs.optional, field) })
	mine.hidden, mine.optional = len(o.optional)-len(common), common
	mine.varies = mine.varies || mine.hidden > 0 || !slices.Equal(mine.texts, theirs.texts)
	if mine.hosts = append(r.hosts, o.Host); len(instead) > 0 {
		mine.others = append(r.others, "\n"+o.Host+" has instead: "+strings.Join(instead, ", "))
	}
	*r = mine
	return true
}

// general is a row with a placeholder for the name of its host.
func (r row) general() row {
	word := wordOf(cmp.Or(r.Host, anyHost))
	replace := func(texts ...string) (all []string) {
		for _, text := range texts {
			all = append(all, word.ReplaceAllString(text, anyHost))
		}
		return all
	}
	r.Summary, r.details = replace(r.Summary)[0], replace(r.details...)
	r.optional, r.texts = replace(r.optional...), replace(r.texts...)
	return r
}

// showFirstHost replaces the placeholder in a row with the name of its first host, and returns a note if there was one.
func (v *planView) showFirstHost(r *row) (note string) {
	fill := func(texts ...string) (all []string) {
		for _, text := range texts {
			if strings.Contains(text, anyHost) {
				note = " " + unbroken("(shown for "+r.hosts[0]+")")
				v.legend = lists.AppendNew(v.legend, "\n(shown for ...): each other host gets the same change, with its own host name.")
			}
			all = append(all, strings.ReplaceAll(text, anyHost, r.hosts[0]))
		}
		return all
	}
	r.Summary, r.details, r.optional = fill(r.Summary)[0], fill(r.details...), fill(r.optional...)
	return note
}

// leftOut is the mark for what a row does not show; "" if it shows all.
func (v *planView) leftOut(r *row) string {
	var parts []string
	if r.hidden > 0 {
		parts, v.legend = append(parts, fmt.Sprint("+", r.hidden)), lists.AppendNew(v.legend, legend)
	}
	if len(r.texts) > 0 {
		parts, v.legend = append(parts, "+"+Count(len(r.texts), "line")), lists.AppendNew(v.legend, textLegend)
	}
	if r.varies {
		parts = append(parts, "differs between hosts")
	}
	if parts == nil {
		return ""
	}
	return strings.ReplaceAll(" ("+strings.Join(parts, ", ")+")", " ", hard)
}

// foldedChanges writes the changes of a task, without the reasons for forecasts.
func (v *planView) foldedChanges(name string, changes []plannedChange, who func([]string) string, margin string) {
	for i := range changes {
		changes[i].Predicted = ""
	}
	var rows []*row
	for _, g := range groupChanges(changes) {
		r := v.rowOf(g)
		r.portable = new(r.general())
		if !slices.ContainsFunc(rows, func(earlier *row) bool { return earlier.absorb(r) }) {
			rows = append(rows, &r)
		}
	}
	gap := pad("", min(len(name), 2))
	for i, r := range rows {
		note := v.showFirstHost(r)
		mark, colour := symbol(r.Change)
		head := margin + v.paint(colour, mark) + " " + v.paint(strong, name) + gap + pad(who(r.hosts), 4) + "  "
		text, below := v.changeText(r.Change)+note, slices.Concat(r.details, r.others)
		if mark := v.conditionMark(r.plannedChange); mark != "" {
			text += " " + unbroken(mark)
		}
		all := v.between() + strings.Join(below, v.between())
		switch {
		case len(below) == 0:
		case textWidth(head+text+all) <= v.Width && !strings.Contains(all, "\n"):
			text, below = text+all, nil
		case i > 0 && slices.Equal(below, slices.Concat(rows[i-1].details, rows[i-1].others)):
			label, _, _ := strings.Cut(below[0], ":")
			if len(below) > 1 || strings.HasPrefix(label, "\n") {
				label = "the same"
			}
			text, below = text+v.between()+label+" as above", nil
		}
		room := v.Width - textWidth(head+text+" (+99)")
		for _, field := range r.optional {
			if field = v.between() + field; textWidth(field) > room {
				r.hidden++
				continue
			}
			text, room = text+field, room-textWidth(field)
		}
		v.hanging(head, plain, text+v.leftOut(r))
		v.flow(margin+"    ", below)
	}
}

func (l Look) between() string { return l.pick(" · ", " | ") }

// flow fills lines with the details of a row. Those that go on with a new paragraph have its sign.
func (v *planView) flow(indent string, details []string) {
	var lines []string
	sign, room := "", v.Width-len(indent)
	for _, detail := range details {
		text, breaks := strings.CutPrefix(detail, "\n")
		switch last := len(lines) - 1; {
		case breaks:
			if lines, sign = append(lines, text), ""; strings.HasPrefix(text, "+") {
				sign = "+  "
			}
		case last >= 0 && textWidth(lines[last]+v.between()+text) <= room:
			lines[last] += v.between() + text
		default:
			lines = append(lines, sign+text)
		}
	}
	for _, line := range lines {
		for _, part := range hang(v.diffLine(line), room, 4) {
			v.line("%s%s", indent, part)
		}
	}
}

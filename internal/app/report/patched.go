package report

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file shows the results of patching, on a terminal and in a report. No list of machines is shortened.

// rowsOnScreen is how many rows a terminal still shows above the end of a summary.
const rowsOnScreen = visibleLines / 2

func machineRole(m summary.Machine) role {
	switch {
	case m.HasFailed():
		return bad
	case m.NeedsAttention():
		return caution
	}
	return plain
}

// patchedLines has a row for each machine, with its packages at -v. The total follows, since the first rows may leave the screen.
func (t transcript) patchedLines(all summary.Machines) (lines []string) {
	for _, m := range all {
		for i, line := range wrap(Clean(m.String()), t.Width-2) {
			lines = append(lines, pad("", min(i, 1)*2)+t.paint(machineRole(m), line))
		}
		if t.Level >= Verbose {
			for _, line := range m.PackageLines(t.pick("→", "->")) {
				lines = append(lines, t.beside("    ", dim, line)...)
			}
		}
	}
	total := all.Total()
	if urgent := lists.Filter(all, summary.Machine.NeedsAttention); len(urgent) > 0 && len(all) > rowsOnScreen {
		total += "\nCheck first: " + urgent.Names() + "."
	}
	if total != "" {
		lines = append(lines, t.beside("", strong, total)...)
	}
	hasPackages := slices.ContainsFunc(all, func(m summary.Machine) bool { return len(m.Packages) > 0 })
	if hasPackages && t.Level < Verbose && t.isRecorded() {
		lines = append(lines, t.suggest("To list the packages:", "pxrun report "+t.run+" -v"+t.Flags)...)
	}
	return lines
}

// patchedSection has a row for each machine. Its packages are folded.
func (p *Page) patchedSection() pageSection {
	all := slices.Clone(p.overall.Patched)
	t := pageTable{Columns: pageColumns("machine", "result", "details", "tags", "packages")}
	for i, m := range all {
		result := pageMarked(string(m.Result), machineRole(m).class())
		switch {
		case p.Running && m.Result == module.PatchNotAttempted:
			all[i].Result, result = "waiting", pageMarked("waiting", "dim")
		case m.Accepted:
			result.Text = m.Outcome()
		case m.IsCurrent() && !m.NeedsAttention():
			result.Mark = "ok"
		}
		packages := pageField{Folded: pageClean(strings.Join(m.PackageLines("→"), "\n"))}
		if len(m.Packages) > 0 {
			packages.Text = Count(len(m.Packages), "package")
		}
		details := strings.TrimSuffix(strings.TrimPrefix(m.Details()+", ", packages.Text+", "), ", ") // The count has its own column.
		if m.Problem != "" {
			details = strings.TrimSpace(details + " (" + m.Problem + ")")
		}
		t.add(m.Name(), result, details, strings.Join(m.Tags, ", "), packages)
	}
	return pageSection{ID: "patched", Title: "Results of patching", Lead: withoutEmpty([]string{all.Total()}), Tables: []pageTable{t}}
}

// packagesSection replaces the folded lists in Markdown, which is also read on a terminal.
func (p *Page) packagesSection() pageSection {
	t := pageTable{Columns: pageColumns("machine", "package", "before", "after")}
	for _, m := range p.overall.Patched {
		for _, installed := range m.Packages {
			t.add(m.Name(), installed.Name, installed.From, installed.To)
		}
	}
	s := pageSection{ID: "packages", Title: "Installed packages", Tables: []pageTable{t}}
	if !p.listsPackages && len(t.Rows) > 0 {
		s.Tables, s.always = nil, true
		s.Notes, s.Commands = []string{"To list the packages:"}, []string{"pxrun report " + p.Run + " -v" + p.flags}
	}
	return s
}

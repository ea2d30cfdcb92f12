package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/changelog"
)

// What is shown of each source package without -v.
const (
	shortChangelog = 40 // lines
	shortCVEs      = 30
)

// ChangelogPage has the words for changelogs that the terminal and the web page share.
type ChangelogPage struct {
	Total   string
	Notable []changelogSource
	// Gaps name the sources whose changelog is missing or incomplete, by reason.
	Gaps    []string
	Sources []changelogSource
}

type changelogSource struct {
	changelog.Source
	// Label is the name, with a mark if it goes back.
	Label, Change string
	Notes         []string
}

// NewChangelogPage lays out changelogs.
func NewChangelogPage(r changelog.Report) (page ChangelogPage) {
	var gaps folded[string]
	missing := 0
	for _, s := range r.Sources {
		source := newChangelogSource(s)
		if s.Notable() {
			page.Notable = append(page.Notable, source)
		}
		if s.Incomplete {
			gaps.add("Changelog does not go back to the installed version", s.Name)
		}
		if s.Missing != "" {
			gaps.add("Not available ("+s.Missing+")", s.Name)
			missing++
		}
		if s.Missing == "" || len(s.Entries) > 0 {
			page.Sources = append(page.Sources, source)
		}
	}
	for _, reason := range gaps.keys {
		page.Gaps = append(page.Gaps, reason+": "+strings.Join(gaps.on[reason], ", "))
	}
	page.Total = changelogTotal(r, missing)
	return page
}

func changelogTotal(r changelog.Report, missing int) string {
	if len(r.Sources) == 0 {
		return "The plan contains no new package versions."
	}
	text := Count(len(r.Sources), "source package")
	if r.Urgency != "" {
		text += ", highest urgency " + r.Urgency
	}
	if len(r.CVEs) > 0 {
		text += ", " + Count(len(r.CVEs), "CVE number")
	}
	if missing > 0 {
		text += fmt.Sprintf("; %d not available", missing)
	}
	return text + "."
}

func newChangelogSource(s changelog.Source) changelogSource {
	source := changelogSource{Source: s, Label: s.Name}
	source.Change = strings.Join(lists.Map(s.Versions, func(span changelog.Span) string {
		text := span.From + " to " + span.To
		switch span.From {
		case "":
			text = span.To + " (new)"
		case span.To:
			text = span.To + " (rebuilt from the same source)"
		}
		return text + " on " + hostList(span.Hosts, 5)
	}), "; ")
	if !slices.Equal(s.Packages, []string{s.Name}) {
		source.Notes = append(source.Notes, "Packages: "+strings.Join(s.Packages, ", "))
	}
	if s.Downgrade {
		source.Label += " (rolled back)"
	}
	if s.OmittedLines > 0 {
		source.Notes = append(source.Notes, fmt.Sprintf("Shortened by %s. For the full changelog, run on a node: apt-get changelog %s",
			Count(s.OmittedLines, "line"), s.Packages[0]))
	}
	return source
}

// Heading is the line above an entry.
func (changelogSource) Heading(e changelog.Entry) string {
	text := e.Version + ", urgency " + cmp.Or(e.Urgency, "unknown")
	if e.Date != "" {
		text += ", " + e.Date
	}
	if len(e.Only) > 0 {
		text += ", only for " + hostList(e.Only, 5)
	}
	return text
}

// Changelogs shows urgency and CVE numbers, what is missing, and then the texts.
func Changelogs(w io.Writer, r changelog.Report, l Look) error {
	v, page := &planView{Look: l}, NewChangelogPage(r)
	v.line("")
	v.hanging(v.label("Changelogs"), plain, page.Total)
	names, urgencies := 0, 0
	for _, s := range page.Notable {
		names, urgencies = max(names, len(s.Label)), max(urgencies, len(s.Urgency))
	}
	for _, s := range page.Notable {
		tone, most := plain, shortCVEs
		if s.Urgent() {
			tone = bad
		}
		if l.Whole {
			most = len(s.CVEs)
		}
		label := "  " + v.paint(tone, pad(s.Urgency, urgencies)) + "  " + pad(s.Label, names) + "  "
		v.hanging(label, plain, cmp.Or(humanize.Few(s.CVEs, most), "no CVE listed"))
	}
	for _, gap := range page.Gaps {
		v.hanging(v.paint(caution, "!")+" ", plain, gap)
	}
	if !l.Summary {
		for _, s := range page.Sources {
			v.changelog(s)
		}
	}
	_, err := io.WriteString(w, v.String())
	return err
}

// changelog puts a bar before each foreign line, so that none passes for pxrun's own.
func (v *planView) changelog(s changelogSource) {
	v.paragraph()
	v.hanging(v.paint(strong, s.Label)+" ", plain, s.Change)
	for _, note := range s.Notes {
		v.hanging("  ", dim, note)
	}
	var lines []string
	bar := v.paint(dim, v.pick("  │ ", "  | "))
	for _, e := range s.Entries {
		lines = append(lines, v.beside("  ", plain, s.Heading(e))...)
		for _, line := range e.Lines {
			for _, part := range wrap(line, v.Width-4) {
				lines = append(lines, bar+part)
			}
		}
	}
	if more := len(lines) - shortChangelog; more > 1 && !v.Whole {
		lines = append(lines[:shortChangelog], v.paint(dim, fmt.Sprintf("  and %d more lines; -v shows them", more)))
	}
	v.lines(lines)
}

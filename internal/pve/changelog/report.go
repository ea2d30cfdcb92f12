package changelog

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// The limits of one source's text. Urgency and CVE numbers also come from what is left out.
const (
	maxEntries = 200
	maxLines   = 2000
	maxColumns = 400
)

// Report is what some updates change. Its texts have only printable characters, and no secrets.
type Report struct {
	// Urgency is the highest, and CVEs are all that are named. Downgrades count for neither.
	Urgency string   `json:"urgency,omitempty"`
	CVEs    []string `json:"cves,omitempty"`
	// Sources begin with the urgent ones, and those that name CVEs.
	Sources []Source `json:"sources"`
}

// Source is a source package, for all hosts.
type Source struct {
	Name     string   `json:"name"`
	Urgency  string   `json:"urgency,omitempty"`
	CVEs     []string `json:"cves,omitempty"`
	Packages []string `json:"packages"`
	Versions []Span   `json:"versions"`
	// Downgrade says that the entries are taken back.
	Downgrade bool `json:"downgrade,omitempty"`
	// Missing is why a changelog could not be had. Incomplete says that one ends before the old version.
	Missing      string  `json:"missing,omitempty"`
	Incomplete   bool    `json:"incomplete,omitempty"`
	Entries      []Entry `json:"entries,omitempty"`
	OmittedLines int     `json:"omitted_lines,omitempty"`
}

// Span has the versions of a source on some hosts. They are equal for a rebuild. From is "" if none is known.
type Span struct {
	From  string   `json:"from,omitempty"`
	To    string   `json:"to"`
	Hosts []string `json:"hosts"`
}

// Entry is one version in a changelog. Only names its hosts, unless it is news for all of the source.
type Entry struct {
	Version string   `json:"version"`
	Urgency string   `json:"urgency,omitempty"`
	Date    string   `json:"date,omitempty"`
	Only    []string `json:"only,omitempty"`
	Lines   []string `json:"lines,omitempty"`
}

// Urgent reports whether the urgency is above the usual.
func (s Source) Urgent() bool { return rank(s.Urgency) >= rank("high") }

// Notable reports whether an approver should see it first.
func (s Source) Notable() bool { return s.Urgent() || len(s.CVEs) > 0 }

func (s Source) weight() int {
	if !s.Notable() {
		return -2
	}
	return rank(s.Urgency)
}

func higher(a, b string) string {
	if rank(b) > rank(a) {
		return b
	}
	return a
}

// Report sums up all calls of Read, which must have returned.
func (r *Reader) Report(redact func(string) string) Report {
	report := Report{Sources: []Source{}}
	clean := func(text string) string { return printable(redact(text)) }
	for _, downgrade := range []bool{false, true} {
		byName := map[string][]move{}
		for _, m := range lists.Filter(r.moves, func(m move) bool { return m.downgrade == downgrade }) {
			byName[m.source.name] = append(byName[m.source.name], m)
		}
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			s := r.source(byName[name], clean)
			report.Sources = append(report.Sources, s)
			if !downgrade {
				report.Urgency = higher(report.Urgency, s.Urgency)
				report.CVEs = append(report.CVEs, s.CVEs...)
			}
		}
	}
	report.CVEs = newestFirst(report.CVEs)
	slices.SortStableFunc(report.Sources, func(a, b Source) int {
		return cmp.Or(b.weight()-a.weight(), len(b.CVEs)-len(a.CVEs))
	})
	return report
}

// spansOf puts the highest version first.
func spansOf(moves []move) (spans []Span) {
	slices.SortStableFunc(moves, func(a, b move) int {
		switch {
		case a.source == b.source:
			return cmp.Or(cmp.Compare(a.since, b.since), cmp.Compare(a.host, b.host))
		case older(a.source.version, b.source.version):
			return 1
		}
		return -1
	})
	for i, m := range moves {
		if i == 0 || m.source != moves[i-1].source || m.since != moves[i-1].since {
			spans = append(spans, Span{From: m.since, To: m.source.version})
		}
		last := &spans[len(spans)-1]
		last.Hosts = lists.AppendNew(last.Hosts, m.host)
	}
	return spans
}

func (r *Reader) source(moves []move, clean func(string) string) Source {
	s := Source{Name: moves[0].source.name, Downgrade: moves[0].downgrade, Versions: spansOf(moves)}
	var hosts []string
	for _, m := range moves {
		s.Packages = lists.AppendNew(s.Packages, m.binary.name)
		hosts = lists.AppendNew(hosts, m.host)
	}
	slices.Sort(s.Packages)
	var all []entry
	newFor := map[string][]string{}
	for i, span := range s.Versions {
		switch l := r.logs[release{s.Name, span.To}]; {
		case span.From == span.To:
		case l.entries == nil:
			words := strings.Fields(clean(cmp.Or(l.failure, errLate).Error()))
			s.Missing = humanize.Shorten(strings.Join(words, " "), maxColumns)
		default:
			news, whole := between(l.entries, span.From)
			s.Incomplete = s.Incomplete || !whole
			all = append(all, lists.Filter(news, func(e entry) bool { return newFor[e.version] == nil })...)
			for _, e := range news {
				newFor[e.version] = lists.AppendNew(newFor[e.version], span.Hosts...)
			}
		}
		if s.Downgrade {
			s.Versions[i].From, s.Versions[i].To = span.To, span.From
		}
	}
	maps.DeleteFunc(newFor, func(_ string, some []string) bool { return len(some) == len(hosts) })
	s.fill(all, newFor, clean)
	return s
}

func (s *Source) fill(entries []entry, only map[string][]string, clean func(string) string) {
	space := maxLines
	for i, e := range entries {
		body := clean(e.body)
		s.Urgency = higher(s.Urgency, e.urgency)
		s.CVEs = append(s.CVEs, cves(body)...)
		shown := Entry{Version: e.version, Urgency: e.urgency, Only: only[e.version]}
		shown.Date = humanize.Shorten(clean(e.date), 40)
		fits := i < maxEntries && space > 0
		for line := range strings.Lines(body) {
			switch line = strings.TrimRight(line, " \n"); {
			case line == "":
			case fits && space > 0:
				shown.Lines = append(shown.Lines, humanize.Shorten(strings.TrimPrefix(line, "  "), maxColumns))
				space--
			default:
				s.OmittedLines++
			}
		}
		if fits {
			s.Entries = append(s.Entries, shown)
		}
	}
	s.CVEs = newestFirst(s.CVEs)
}

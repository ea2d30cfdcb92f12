package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// turnsSection is the course as it was planned beside what happened.
func (p *Page) turnsSection() pageSection {
	s := pageSection{ID: "nodes", Title: "Nodes, planned and actual"}
	t := pageTable{Columns: pageColumns("node", "planned order>", "actual order>", "started", "planned time>", "took>", "result")}
	blocks := map[string]bool{}
	for _, turn := range p.Turns {
		blocks[turn.Block] = true
	}
	for _, turn := range p.Turns {
		how, name := turn.outcome(), turn.Host
		if len(blocks) > 1 {
			name += " (" + turn.Block + ")"
		}
		t.add(name, number(turn.Planned).text, number(turn.Actual).text, p.clock(turn.Began),
			pageKnown(turn.Takes), pageKnown(turn.Took), how)
	}
	s.Tables = []pageTable{t}
	if through, of, _ := p.through(); of > 0 {
		s.Lead = []string{fmt.Sprintf("%d of %s done.%s", through, Count(of, "node"), p.sums())}
	}
	for _, c := range p.Courses {
		if c.Reordered {
			s.Notes = append(s.Notes, fmt.Sprintf("The node order in block %s changed during the run, because pxrun recalculates the order before each node.", c.Block))
		}
	}
	return s
}

// sums compares what the nodes were planned to take with what they took.
func (p *Page) sums() string {
	var planned, took time.Duration
	n := 0
	for _, t := range p.Turns {
		if t.Takes > 0 && isDone(t.Status) {
			planned, took, n = planned+t.Takes, took+t.Took, n+1
		}
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" The nodes with an estimate were expected to take about %s in total, and took %s.", Duration(planned), Duration(took))
}

func (t PageTurn) outcome() pageField {
	text := statusWord(t.Status)
	if t.Reason != "" {
		text += ": " + t.Reason
	}
	switch t.Status {
	case event.OK, event.Changed:
		return pageMarked("done", "ok")
	case event.Skipped:
		return pageMarked("skipped: "+t.Reason, "dim")
	case event.NotRun:
		return pageMarked("not started", "warn")
	case "":
		if t.Ended.IsZero() {
			return pageMarked("running", "")
		}
		return pageMarked("interrupted", "warn")
	default:
		return pageMarked(text, statusRole(t.Status).class())
	}
}

func pageKnown(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	return Duration(d)
}

func (p *Page) downtimeSection() pageSection {
	s := pageSection{ID: "downtime", Title: "Guest downtime"}
	t := pageTable{Columns: pageColumns("guest", "live migration pause>", "restarted>", "stopped>", "crashed>", "now"), Fold: len(p.Guests) > pageLong}
	broken := 0
	for _, g := range p.Guests {
		now := pageMarked("runs", "ok")
		switch {
		case g.Down && g.Since.IsZero():
			now = pageMarked("not running", "warn")
		case g.Down:
			now = pageMarked(fmt.Sprintf("down since %s, at least %s", p.clock(g.Since), pageSeconds(p.Ended.Sub(g.Since))), "bad")
		case g.AwayFrom != "":
			now = pageMarked("runs on "+g.Node+" instead of "+g.AwayFrom, "warn")
		}
		if g.Restarts+g.Stops+g.Crashes > 0 || g.Down {
			broken++
		}
		t.add(g.Guest, pageFrozen(g), pageRestarts(g), pageTimes(g.Stopped, g.Stops), pageTimes(g.Crashed, g.Crashes), now)
	}
	s.Tables = []pageTable{t}
	live := Count(len(p.Guests)-broken, "guest")
	s.Lead = []string{live + " kept running, " + Count(broken, "guest") + " restarted or stopped."}
	if n := len(lists.Filter(p.Guests, func(g PageGuest) bool { return g.Crashes > 0 })); n > 0 {
		s.Lead = append(s.Lead, Count(n, "guest")+" crashed, and ran again.")
	}
	if broken == 0 {
		s.Lead = []string{live + " migrated live; pxrun stopped or restarted no guest."}
	}
	return s
}

func pageFrozen(g PageGuest) string {
	if g.Moves == 0 {
		return ""
	}
	text := fmt.Sprintf("%d ms", g.Frozen.Milliseconds())
	if g.Moves > 1 {
		text += fmt.Sprintf(" in %d migrations", g.Moves)
	}
	return text
}

func pageRestarts(g PageGuest) string {
	text := pageTimes(g.Restarted, g.Restarts-g.Unmeasured)
	if g.Unmeasured > 0 {
		text = strings.TrimPrefix(text+"; "+pageTimesWord(g.Unmeasured)+" for an unknown time", "; ")
	}
	return text
}

func pageTimes(d time.Duration, times int) string {
	if times == 0 {
		return ""
	}
	text := pageSeconds(d)
	if times > 1 {
		text += fmt.Sprintf(", %d times", times)
	}
	return text
}

func pageSeconds(d time.Duration) string {
	return fmt.Sprintf("%d s", int(max(d, 0).Round(time.Second).Seconds()))
}

func (p *Page) movesSection() pageSection {
	s := pageSection{ID: "moves", Title: "Guest migrations"}
	t := pageTable{Columns: pageColumns("guest", "from", "to", "method", "reason", "took>", "at", "error"), Fold: len(p.Moves) > pageLong}
	ways, failed := map[string]int{}, 0
	var names []string
	for _, m := range p.Moves {
		if m.Error != "" {
			failed++
		} else {
			names = lists.AppendNew(names, m.Way)
			ways[m.Way]++
		}
		t.add(m.Guest, m.From, m.To, m.Way, m.Why, pageKnown(m.Took), p.clock(m.At), pageMarked(m.Error, "bad"))
	}
	s.Tables = []pageTable{t}
	var parts []string
	for _, way := range names {
		parts = append(parts, fmt.Sprintf("%d %s", ways[way], way))
	}
	lead := fmt.Sprintf("%s: %s.", Count(len(p.Moves)-failed, "migration"), strings.Join(parts, ", "))
	if len(parts) == 0 {
		lead = "No migration succeeded."
	}
	if failed > 0 {
		lead += fmt.Sprintf(" %s failed.", Count(failed, "migration"))
	}
	s.Lead = []string{lead}
	return s
}

func (p *Page) votesSection() pageSection {
	s := pageSection{ID: "votes", Title: "Votes"}
	t := pageTable{Columns: pageColumns("from", "to", "present>", "needed>", "expected>", "QDevice votes>", "node in progress"), Fold: len(p.Votes) > pageLong}
	for _, v := range p.Votes {
		mark := ""
		if v.Present < v.Needed {
			mark = "bad"
		}
		t.add(p.clock(v.At), p.clock(v.Until), pageMarked(strconv.Itoa(v.Present), mark),
			v.Needed, v.Expected, number(v.Device).text, v.Host)
	}
	s.Tables = []pageTable{t}
	if len(p.Votes) > 0 {
		low := p.lowest()
		s.Lead = []string{fmt.Sprintf("The vote count was lowest at %s, when %d of %d votes were present; %d were needed.",
			p.clock(low.At), low.Present, low.Expected, low.Needed)}
	}
	return s
}

func (p *Page) overridesSection() pageSection {
	t := pageTable{Columns: pageColumns("host", "gate", "saw", "wanted", "overridden by", "set by", "at")}
	for _, r := range p.Gates {
		if r.Override != "" && r.Problem == "" {
			t.add(r.Host, r.Gate, pageMarked(r.Saw, "warn"), r.Want, r.Override, r.Who, p.clock(r.At))
		}
	}
	return pageSection{ID: "overrides", Title: "Gates that were overridden", Tables: []pageTable{t}}
}

func (p *Page) gatesSection() pageSection {
	s := pageSection{ID: "gates", Title: "Gates"}
	t := pageTable{Columns: pageColumns("host", "gate", "saw", "wanted", "result", "first at", "times>", "took>"), Fold: len(p.Gates) > pageLong}
	closed := 0
	for _, r := range p.Gates {
		answer := pageMarked("open", "ok")
		if !r.OK {
			answer = pageMarked("closed", "bad")
			closed++
		}
		if !r.OK && r.Override != "" {
			answer = pageMarked("closed, overridden", "warn")
		}
		took := "" // a gate that judges what was read anyway takes no time
		if r.Took > 0 {
			took = pageTook(r.Took)
		}
		t.add(r.Host, r.Gate, r.Saw, r.Want, answer, p.clock(r.At), r.Times, took)
	}
	slices.SortStableFunc(t.Rows, func(a, b []pageField) int { return pageRank(a[4].Mark) - pageRank(b[4].Mark) })
	s.Tables = []pageTable{t}
	s.Lead = []string{fmt.Sprintf("%s, %d of them closed. Closed gates (safety checks that did not pass) are listed first.",
		Count(len(p.Gates), "gate result"), closed)}
	return s
}

func pageRank(mark string) int { return slices.Index([]string{"bad", "warn", "ok"}, mark) }

func (p *Page) versionsSection() pageSection {
	t := pageTable{Columns: pageColumns("package", "before", "after", "nodes"), Fold: len(p.Versions) > pageLong}
	packages := map[string]bool{}
	for _, v := range p.Versions {
		packages[v.Package] = true
		t.add(v.Package, cmp.Or(v.Before, "not installed"), cmp.Or(v.After, "removed"), p.all(v.Hosts))
	}
	lead := Count(len(packages), "package") + " changed. Identical changes on several nodes share a line."
	return pageSection{ID: "versions", Title: "Versions", Lead: []string{lead}, Tables: []pageTable{t}}
}

// all names hosts, in one word if they are all.
func (p *Page) all(hosts []string) string {
	if len(hosts) > 1 && len(hosts) == len(p.Hosts) {
		return fmt.Sprintf("all %d", len(hosts))
	}
	return hostList(hosts, 12)
}

func (p *Page) keptSection() pageSection {
	s := pageSection{ID: "kept", Title: "Configuration files that were kept"}
	t := pageTable{Columns: pageColumns("file", "the package's version", "nodes")}
	for _, k := range p.Kept {
		t.add(k.Path, k.New, p.all(k.Hosts))
	}
	s.Tables = []pageTable{t}
	s.Lead = []string{"The update contains new versions of these files. Your files are unchanged, and the new versions are stored next to them."}
	return s
}

// planned are the courses as they were proved before each attempt.
func (p *Page) planned() []pageSection {
	var all []pageSection
	for i, c := range p.Courses {
		if len(c.Showing.Tables)+len(c.Showing.Lead)+len(c.Showing.Notes) == 0 {
			continue
		}
		s := pageSection{ID: fmt.Sprintf("plan-%d", i+1), Title: fmt.Sprintf("Plan created at %s", p.clock(c.At)), Notes: c.Showing.Notes}
		if c.Showing.Title != "" {
			s.Lead = append(s.Lead, c.Showing.Title)
		}
		s.Lead = append(s.Lead, c.Showing.Lead...)
		s.Tables = pageTables(c.Showing, true)
		if c.Again > 0 {
			s.Notes = append(slices.Clone(s.Notes), fmt.Sprintf("The plan was recalculated %s.", pageTimesWord(c.Again)))
		}
		all = append(all, s)
	}
	return all
}

func pageTimesWord(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}

func pageTables(showing module.Showing, fold bool) (tables []pageTable) {
	for _, table := range showing.Tables {
		if slices.Contains(table.Columns, module.Column{Name: "override"}) { // it repeats the refusals
			continue
		}
		t := pageTable{Title: table.Title, Fold: fold}
		for _, col := range table.Columns {
			t.Columns = append(t.Columns, pageColumn{col.Name, col.Right})
		}
		for j, row := range table.Rows {
			fields := make([]pageField, len(t.Columns))
			for k := range fields {
				if k < len(row) {
					fields[k] = pageMarked(row[k], marks[table.Marks[j]].class())
				}
			}
			t.Rows = append(t.Rows, fields)
		}
		if len(t.Columns) > 0 {
			tables = append(tables, t.trimmed())
		}
	}
	return tables
}

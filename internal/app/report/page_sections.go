package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/suggest"
)

// pageSection is a chapter of a page, the same in HTML and in Markdown.
type pageSection struct {
	ID, Title string
	Lead      []string
	Tables    []pageTable
	Commands  []string // to be typed
	Notes     []string
	always    bool // it is shown without a table too
}

// pageTable is a table whose first column names the rows. Long ones are folded up behind their title.
type pageTable struct {
	Title   string
	Columns []pageColumn
	Rows    [][]pageField
	Fold    bool
}

type pageColumn struct {
	Name  string
	Right bool
}

// pageField is a cell. Mark is "", ok, warn, bad or dim: it colours what the text says anyway.
type pageField struct {
	Text, Mark string
	// Folded are lines that HTML shows when the reader opens Text.
	Folded string
}

// pageLong is from how many rows on a table is folded up.
const pageLong = 30

func pageText(text string) pageField         { return pageField{Text: text} }
func pageMarked(text, mark string) pageField { return pageField{Text: text, Mark: mark} }

// add appends a row. A cell is a pageField, or a value to print.
func (t *pageTable) add(cells ...any) {
	row := make([]pageField, len(cells))
	for i, cell := range cells {
		var marked bool
		if row[i], marked = cell.(pageField); !marked {
			row[i].Text = fmt.Sprint(cell)
		}
	}
	t.Rows = append(t.Rows, row)
}

func pageColumns(names ...string) []pageColumn {
	columns := make([]pageColumn, len(names))
	for i, name := range names {
		name, right := strings.CutSuffix(name, ">")
		columns[i] = pageColumn{name, right}
	}
	return columns
}

// pageFacts are the numbers at the top.
func (p *Page) pageFacts() [][2]string {
	facts := [][2]string{{"took", pageTook(cmp.Or(p.elapsed, p.Ended.Sub(p.Began)))}}
	add := func(name, text string) { facts = append(facts, [2]string{name, text}) }
	if done, of, idle := p.through(); of+idle > 0 {
		text := fmt.Sprintf("%d of %d", done, of)
		if idle > 0 {
			text += fmt.Sprintf(", %d skipped", idle)
		}
		add("nodes done", text)
	} else {
		add("hosts", fmt.Sprint(len(p.Hosts)))
	}
	add("changes", fmt.Sprint(p.Changes))
	if len(p.Moves) > 0 {
		add("guests migrated", fmt.Sprint(p.moved()))
	}
	var frozen, down time.Duration
	for _, g := range p.Guests {
		frozen, down = max(frozen, g.Frozen), max(down, g.Restarted+g.Stopped+g.Crashed)
	}
	if frozen > 0 {
		add("longest total pause of a guest", Duration(frozen))
	}
	if down > 0 {
		add("longest downtime", Duration(down))
	}
	if n := len(p.overall.Down); n > 0 {
		add("still down", Count(n, "guest"))
	}
	if len(p.Votes) > 0 {
		low := p.lowest()
		add("fewest votes", fmt.Sprintf("%d (need %d)", low.Present, low.Needed))
	}
	if n := len(p.Errors); n > 0 {
		add("errors", fmt.Sprint(n))
	}
	if n := len(p.Warnings); n > 0 {
		add("warnings", fmt.Sprint(n))
	}
	if n := len(p.inPlace()); n > 0 {
		add("left in place", fmt.Sprint(n))
	}
	return facts
}

// pageTook is a time that may be days.
func pageTook(d time.Duration) string {
	if d >= 48*time.Hour {
		return fmt.Sprintf("%dd %dh", int(d.Hours())/24, int(d.Hours())%24)
	}
	return Duration(d)
}

// lowest is the reading with the fewest votes above what is needed.
func (p *Page) lowest() PageVotes {
	return slices.MinFunc(p.Votes, func(a, b PageVotes) int { return cmp.Compare(a.Present-a.Needed, b.Present-b.Needed) })
}

// urgent are the chapters that stand above the picture, sections those below it. Chapters without content are left out.
func (p *Page) urgent() []pageSection {
	if p.well() {
		return pageFilled(p.downSection(), p.recoverySection(), p.leftSection(), p.patchedSection())
	}
	return pageFilled(p.downSection(), p.recoverySection(), p.errorsSection(), p.leftSection(), p.patchedSection())
}

// well reports whether the run ended well, so that errors on the way are history.
func (p *Page) well() bool { return isDone(p.Status) }

func (p *Page) sections() []pageSection {
	mishaps := pageSection{}
	if p.well() {
		mishaps = p.errorsSection()
		mishaps.Title = "Earlier errors"
	}
	return pageFilled(
		p.tasksSection(), p.notDoneSection(), p.turnsSection(), p.timesSection(), p.downtimeSection(), p.movesSection(), p.votesSection(),
		p.acceptedSection(),
		p.overridesSection(), p.gatesSection(), p.versionsSection(), p.keptSection(), mishaps, p.warningsSection(), p.attemptsSection(),
	)
}

func pageFilled(all ...pageSection) []pageSection {
	var filled []pageSection
	for _, s := range all {
		s.Tables = slices.DeleteFunc(s.Tables, func(t pageTable) bool { return len(t.Rows) == 0 })
		for i := range s.Tables {
			s.Tables[i] = s.Tables[i].trimmed()
		}
		if len(s.Tables) > 0 || s.always {
			filled = append(filled, s)
		}
	}
	return filled
}

// trimmed is the table without the columns that hold nothing.
func (t pageTable) trimmed() pageTable {
	out := pageTable{Title: t.Title, Fold: t.Fold, Rows: make([][]pageField, len(t.Rows))}
	for i, c := range t.Columns {
		if i > 0 && !slices.ContainsFunc(t.Rows, func(r []pageField) bool { return r[i].Text != "" }) {
			continue
		}
		out.Columns = append(out.Columns, c)
		for j, row := range t.Rows {
			out.Rows[j] = append(out.Rows[j], row[i])
		}
	}
	return out
}

func (p *Page) errorsSection() pageSection {
	s := pageSection{ID: "errors", Title: "Errors", Tables: []pageTable{p.messages(p.Errors, "bad")}}
	if !p.showsRemedy {
		rewriteSections([]pageSection{s}, p.completeCommands)
	}
	if len(p.Unknown) > 0 {
		t := p.messages(p.Unknown, "warn")
		t.Title = "Started, outcome unknown"
		s.Tables = append(s.Tables, t)
	}
	switch {
	case p.Running || p.Run == "" || p.well() || p.tasksDone || p.Command == rehearsal || p.superseded:
	case p.hurried:
		s.Notes, s.Commands = []string{afterUrgent}, []string{startCluster + p.site + p.flags}
	case p.Rollbacks.ByOthers(p.Run):
		s.always = true
		s.Notes = []string{pageClean("Afterwards, " + p.Rollbacks.Text(p.Run) + ".")}
		for _, way := range p.Rollbacks.Ways(p.Run, p.Runbook, p.Cluster, p.update.Ahead(), p.site+p.flags) {
			way.Command = suggest.Restrict(way.Command, p.limit, p.arguments)
			s.Commands = append(s.Commands, "# "+way.Lead, way.Command)
		}
	case p.rollback != nil:
		s.always = true // an incident is the error of no task
		if outcome := p.rollback.Outcome(); outcome != "" {
			s.Notes = []string{strings.TrimSpace("The upgrade failed; " + outcome + ". " + p.rollback.Problem)}
		}
		ways := p.rollback.Ways(p.Run, p.site+p.flags, p.wayToResume())
		if p.overall.RollbackFirst(event.Summary{Refused: p.refused, Rollback: p.rollback}) {
			slices.Reverse(ways)
		}
		for _, way := range ways {
			s.Commands = append(s.Commands, "# "+way.Lead, way.Command)
		}
	case len(p.Errors)+len(p.Unknown) > 0 && p.wayToResume().Command != "":
		way := p.wayToResume()
		s.Notes, s.Commands = []string{way.Lead}, []string{way.Command}
	}
	return s
}

// messages lists errors or warnings.
func (p *Page) messages(list []PageMessage, mark string) pageTable {
	t := pageTable{Columns: pageColumns("time", "hosts", "task", "message"), Fold: len(list) > pageLong}
	for _, m := range list {
		text := m.Text
		if m.Times > max(len(m.Hosts), 1) {
			text += fmt.Sprintf(" (%d times)", m.Times)
		}
		t.add(p.clock(m.At), hostList(m.Hosts, 6), stepName(m.Step, p.Runbook), pageMarked(text, mark))
	}
	return t
}

func (p *Page) warningsSection() pageSection {
	return pageSection{ID: "warnings", Title: "Warnings", Tables: []pageTable{p.messages(p.Warnings, "")}}
}

func (p *Page) leftSection() pageSection {
	s := pageSection{ID: "left", Title: "Left in place"}
	t := pageTable{Columns: pageColumns("host", "change", "since", "task", "state")}
	for _, l := range p.Left {
		state := pageMarked("in place", "warn")
		if l.Released {
			state = pageMarked("reverted by a later run", "dim")
		} else if l.Command != "" && !p.superseded && p.Command != rehearsal {
			s.Commands = lists.AppendNew(s.Commands, l.Command)
		}
		t.add(l.About, l.State, p.clock(l.Since), stepName(l.Step, p.Runbook), state)
	}
	s.Tables = []pageTable{t}
	if len(s.Commands) > 0 {
		s.Notes = []string{"To revert:"}
	}
	return s
}

// tasksSection is the matrix of nodes and tasks.
func (p *Page) tasksSection() pageSection {
	cells := make(map[[2]string]PageCell, len(p.Cells))
	for _, c := range p.Cells {
		cells[[2]string{c.Step, c.Host}] = c
	}
	s := pageSection{ID: "tasks", Title: "Tasks"}
	for tasks := range slices.Chunk(p.Tasks, tasksAcross) {
		s.Tables = append(s.Tables, p.tasksTable(tasks, cells))
	}
	return s
}

// tasksAcross is how many tasks fit side by side on paper.
const tasksAcross = 6

func (p *Page) tasksTable(tasks []PageTask, cells map[[2]string]PageCell) pageTable {
	t := pageTable{Columns: pageColumns("host")}
	for _, task := range tasks {
		t.Columns = append(t.Columns, pageColumn{Name: stepName(task.Step, p.Runbook)})
	}
	for _, host := range p.Hosts {
		row, any := []pageField{pageText(host)}, false
		for _, task := range tasks {
			c, ok := cells[[2]string{task.Step, host}]
			any = any || ok
			row = append(row, c.field(ok))
		}
		if any {
			t.Rows = append(t.Rows, row)
		}
	}
	return t
}

// field shows how a task went on a host.
func (c PageCell) field(ran bool) pageField {
	if !ran {
		return pageMarked("–", "dim")
	}
	f := pageMarked(statusWord(c.Status), statusRole(c.Status).class())
	if c.Status == event.Changed {
		f.Mark = "ok"
	}
	if c.Changed > 0 && f.Mark == "ok" {
		f.Text = Count(c.Changed, "change")
	} else if c.Changed > 0 {
		f.Text += " after " + Count(c.Changed, "change")
	}
	for _, before := range slices.Backward(c.Before) {
		if isBad(before) && before != c.Status {
			f.Text = statusWord(before) + ", then " + f.Text
			break
		}
	}
	if c.Took > 0 {
		f.Text += " · " + Duration(c.Took)
	}
	return f
}

func (p *Page) notDoneSection() pageSection {
	if p.overall.PlanFailed() {
		return pageSection{}
	}
	t := pageTable{Columns: pageColumns("task", "hosts", "change", "reason"), Fold: len(p.NotDone) > pageLong}
	for _, n := range p.NotDone {
		t.add(stepName(n.Step, p.Runbook), hostList(n.Hosts, 6), n.What, n.Reason)
	}
	return pageSection{ID: "not-done", Title: "Not done", Tables: []pageTable{t}}
}

func (p *Page) attemptsSection() pageSection {
	t := pageTable{Columns: pageColumns("attempt", "started", "first task", "ended", "took>", "result")}
	began := []time.Time{}
	for i, a := range p.Attempts {
		how := pageText(statusWord(a.Status))
		switch {
		case a.CutOff:
			how = pageMarked("interrupted: the process has exited", "bad")
		case a.Status == "":
			how = pageText("running")
		}
		if a.Interrupts > 0 {
			how.Text += ", interrupted"
		}
		t.add(fmt.Sprintf("%d: %s", i+1, a.Command), p.clock(a.Began), p.clock(a.Acted), p.clock(a.Ended),
			Duration(a.Ended.Sub(a.Began)), how)
		began = append(began, a.Began)
	}
	for _, w := range p.Waits {
		by := "continued automatically"
		switch {
		case w.To.IsZero():
			by = "waits"
		case w.By != "":
			by = "approved by " + w.By
		}
		i, _ := slices.BinarySearchFunc(began, w.From, func(a, b time.Time) int { return cmp.Or(a.Compare(b), -1) })
		began = slices.Insert(began, i, w.From)
		t.Rows = slices.Insert(t.Rows, i, []pageField{
			pageText("pause"), pageText(p.clock(w.From)), pageText(""), pageText(p.clock(w.To)), pageText(Duration(w.length(p.Ended))), pageText(w.Reason + "; " + by),
		})
	}
	return pageSection{ID: "attempts", Title: "Attempts", Tables: []pageTable{t}}
}

// length is how long a pause took, or takes so far.
func (w PageWait) length(now time.Time) time.Duration {
	if w.To.IsZero() {
		return max(now.Sub(w.From), 0)
	}
	return w.To.Sub(w.From)
}

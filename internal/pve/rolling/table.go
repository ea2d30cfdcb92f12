package rolling

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Table is a part of a proof for people. Every row has as many cells as there are columns.
type Table struct {
	Title   string
	Columns []Column
	Rows    [][]string
	// Marks draws attention to rows, by their index: "warn" or "block".
	Marks map[int]string
	// Detail says that the short form of a plan leaves the table out, Details which of its columns.
	Detail  bool     `json:"-"`
	Details []string `json:"-"`
}

// Column is the heading of a column. Right says that its cells are numbers.
type Column struct {
	Name  string
	Right bool
}

func (t *Table) add(mark string, cells ...string) {
	if mark != "" {
		if t.Marks == nil {
			t.Marks = map[int]string{}
		}
		t.Marks[len(t.Rows)] = mark
	}
	t.Rows = append(t.Rows, cells)
}

func headings(names ...string) (out []Column) {
	for _, name := range names {
		out = append(out, Column{Name: name})
	}
	return out
}

// Summary is the proof in a few sentences.
func (p Proof) Summary() []string {
	var out []string
	switch {
	case len(p.Order)+len(p.ReleaseOnly) == 0 && len(p.Skipped) > 0:
		out = append(out, "No node needs changes.")
	case len(p.Order) > 0:
		batches := "1 batch"
		if len(p.Rounds) != 1 {
			batches = fmt.Sprintf("%d batches", len(p.Rounds))
		}
		out = append(out, fmt.Sprintf("%s in %s, about %s: %s and %s.", count(len(p.Order), "node"), batches, about(p.Seconds),
			count(p.Moves, "migration"), count(p.Stops, "guest shutdown")))
	}
	if len(p.ReleaseOnly) > 0 {
		out = append(out, "Returned to service first: "+strings.Join(p.ReleaseOnly, ", ")+".")
	}
	for i, t := range p.Trials {
		for _, line := range t.summary() {
			if i > 0 { // only the first node is the canary
				line = strings.Replace(line, "Canary: ", "Next node: ", 1)
			}
			out = append(out, line)
		}
	}
	if slices.ContainsFunc(p.Steps(), func(s Step) bool { return s.InPlace }) {
		out = append(out, "A node that is not drained keeps its guests during the soak. pxrun does not test guest starts or migrations on that node.")
	}
	if p.Again > 0 {
		out = append(out, "The plan includes "+count(p.Again, "extra migration")+
			", because the upgraded nodes cannot take every guest yet.")
	}
	if p.displaced > 0 {
		out = append(out, count(p.displaced, "guest")+` will end on another node. To migrate guests back, set bring_home = "moved".`)
	}
	if len(p.Blocks) > 0 { // no number, since other tasks may add refusals
		out = append(out, "The run is blocked.")
	}
	return out
}

func count(n int, what string) string { return humanize.Count(n, what) }

// Duration converts the seconds of a proof.
func Duration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

// about is a time as exact as it is known: 40 s, 12 min, 2 h 10 min.
func about(seconds float64) string {
	switch d := Duration(seconds); {
	case d < 90*time.Second:
		return fmt.Sprintf("%d s", int(d.Round(time.Second).Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Round(time.Minute).Minutes()))
	default:
		d = d.Round(10 * time.Minute)
		return strings.TrimSuffix(fmt.Sprintf("%d h %d min", int(d.Hours()), int(d.Minutes())%60), " 0 min")
	}
}

// Tables are all tables that have something to say: what stands against the run first.
func (p Proof) Tables() []Table {
	tables := []Table{p.Obstacles(), p.Overview()}
	for _, s := range p.Steps() {
		tables = append(tables, s.Table())
	}
	tables = append(tables, p.Stopping(), p.Idle())
	return slices.DeleteFunc(tables, func(t Table) bool { return len(t.Rows) == 0 })
}

// Steps are those of all rounds, in their order.
func (p Proof) Steps() (all []Step) {
	for _, r := range p.Rounds {
		all = append(all, r.Steps...)
	}
	return all
}

// Overview has a line for each node that goes, in their order.
func (p Proof) Overview() Table { return p.overview(Step.migrations) }

// ScreenOverview is Overview with the direction of all migrations. Overview is also JSON output, so it keeps its numbers.
func (p Proof) ScreenOverview() Table { return p.overview(Step.migrationsWithDirection) }

func (p Proof) overview(migrations func(Step) string) Table {
	t := Table{Title: "Node order", Columns: []Column{
		{"batch", true}, {"node", false}, {"work", false}, {"migrations", true}, {"longest migration", true}, {"stops", true},
		{"lowest free memory", false}, {"votes left", true}, {"Ceph", false}, {"time", true}, {"reason for order", false},
	}}
	t.Details = []string{"longest migration", "lowest free memory", "Ceph", "reason for order"}
	for _, node := range p.ReleaseOnly {
		t.add("", "-", node, "return to service", "0", "-", "-", "-", "-", "-", "-", "it is still out of service")
	}
	rounded := 0.0 // seconds that rounding has dropped so far: the next node gets them, so that the column adds up
	for k, r := range p.Rounds {
		for _, s := range r.Steps {
			if len(r.Steps) == 1 && s.Seconds > 150 {
				exact := s.Seconds + rounded
				s.Seconds = math.Round(exact/60) * 60
				rounded = exact - s.Seconds
			}
			mark := ""
			switch {
			case s.Blocked > 0 || slices.ContainsFunc(p.Blocks, func(b Block) bool { return b.Node == s.Node }):
				mark = "block"
			case s.Stops > 0:
				mark = "warn"
			}
			longest := 0.0
			for _, g := range s.Guests {
				longest = max(longest, g.Seconds)
			}
			t.add(mark, fmt.Sprint(k+1), s.Node, s.Work, migrations(s), dash(longest), fmt.Sprint(s.Stops), r.Least.String(),
				r.Votes.String(), cmp.Or(r.Ceph, "-"), about(s.Seconds), s.Why)
		}
	}
	return t
}

// migrations is the node's share of Proof.Moves.
func (s Step) migrations() string {
	if back := homecomers(s.Home); back > 0 {
		return fmt.Sprintf("%d out, %d back", s.MoveOuts, back)
	}
	return fmt.Sprint(s.MoveOuts)
}

func (s Step) migrationsWithDirection() string {
	if s.MoveOuts == 0 || homecomers(s.Home) > 0 {
		return s.migrations()
	}
	return fmt.Sprintf("%d out", s.MoveOuts)
}

func (v Votes) String() string {
	if v == (Votes{}) {
		return "-"
	}
	return fmt.Sprintf("%d (%d needed)", v.Left, v.Needed)
}

func dash(seconds float64) string {
	if seconds == 0 {
		return "-"
	}
	return about(seconds)
}

func (h Headroom) String() string {
	if h.Node == "" {
		return "-"
	}
	sign, bytes := "", h.Bytes
	if bytes < 0 {
		sign, bytes = "-", -bytes
	}
	return sign + guest.FormatBytes(bytes) + " on " + h.Node
}

// Table has a line for each guest that runs on the node, and for each that comes back.
func (s Step) Table() Table {
	t := Table{Detail: true, Title: "Guests of " + s.Node, Columns: []Column{
		{"guest", false}, {"memory", true}, {"what happens", false}, {"to", false}, {"time", true}, {"reason", false},
	}}
	silent := 0
	for _, g := range s.Guests {
		if g.Fate == Stays && g.Policy == "" {
			silent++
			continue
		}
		t.add(g.mark(), g.Guest, guest.FormatBytes(g.MemoryBytes), g.what(), cmp.Or(g.To, "-"), dash(g.Seconds), g.because())
	}
	for _, g := range s.Home {
		what := g.what()
		if g.Fate == Moves {
			what = "returns from " + g.From + ": " + what
		}
		t.add(g.mark(), g.Guest, guest.FormatBytes(g.MemoryBytes), what, cmp.Or(g.To, g.From), dash(g.Seconds), g.because())
	}
	if silent > 0 {
		t.Title += fmt.Sprintf(" (stopped guests that stay on the node: %d)", silent)
	}
	return t
}

func (p Plan) mark() string {
	switch {
	case p.Fate == Blocked:
		return "block"
	case p.Stopping():
		return "warn"
	}
	return ""
}

// what happens to the guest: moves live, 32 GiB of disks are copied.
func (p Plan) what() string {
	if p.StaysDown {
		return "stops, and cannot start again"
	}
	var out string
	switch p.Fate {
	case Blocked:
		return "cannot migrate"
	case StopsIt:
		return "is shut down, and started afterwards"
	case Stays:
		if p.KeepsRunning {
			return "keeps running"
		}
		return "stays"
	case Moves:
		out = "migrates live"
		if p.Way == guest.Restart {
			out = "is shut down, migrated and started"
		}
		if p.ByHA {
			out += " (HA)"
		}
		if p.DiskBytes > 0 {
			out += ", " + guest.FormatBytes(p.DiskBytes) + " of disks are copied"
		}
	}
	return out
}

func (p Plan) downtimeText() string {
	if p.StaysDown {
		return "stays down"
	}
	return about(p.Downtime)
}

func (p Plan) because() string {
	return strings.Join(append([]string{p.Why}, p.Notes...), "; ")
}

// Stopping lists the guests that do not answer for a while.
func (p Proof) Stopping() Table {
	t := Table{Detail: true, Title: "Guests that stop", Columns: []Column{{"guest", false}, {"node", false}, {"what happens", false},
		{"downtime", true}, {"policy", false}, {"reason", false}}}
	for _, s := range p.Steps() {
		for _, g := range slices.Concat(s.Guests, s.Home) {
			if g.Stopping() {
				t.add("warn", g.Guest, s.Node, g.what(), g.downtimeText(), string(g.Policy), g.because())
			}
		}
	}
	return t
}

// Obstacles lists what stands against the run.
func (p Proof) Obstacles() Table {
	t := Table{Title: "Blocking problems", Columns: headings("node", "guest", "saw", "wanted", "check", "fix", "override")}
	for _, b := range p.Blocks {
		t.add("block", cmp.Or(b.Node, "-"), cmp.Or(b.Guest, "-"), b.Saw, b.Want,
			cmp.Or(b.Look, "-"), cmp.Or(b.Fix, "-"), cmp.Or(b.overrides().String(), "-"))
	}
	return t
}

// AdviceInTables implements permit.Tabulated for the table of Obstacles.
func (p Proof) AdviceInTables() (all []permit.Permission) {
	for _, b := range p.Blocks {
		all = append(all, b.Advice, b.overrides())
	}
	return all
}

// Idle lists the nodes on which nothing is to be done.
func (p Proof) Idle() Table {
	t := Table{Detail: true, Title: "Skipped nodes", Columns: headings("node", "reason")}
	for _, s := range p.Skipped {
		t.add("", s.Node, s.Why)
	}
	return t
}

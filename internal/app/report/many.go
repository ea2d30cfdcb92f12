package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Row is the line of a cluster in a table of several.
type Row struct {
	Cluster, Note string
	// Result is what there is to say of the cluster, and Code its exit status.
	Result string
	Code   int
	// Next is the command with which to go on; "" if none is needed.
	Next string
}

// Clusters writes a heading, a line for each cluster, and the commands with which to go on.
func Clusters(w io.Writer, title string, rows []Row, l Look) error {
	if l.Lab && title != "" {
		title += " " + InLab
	}
	t := module.Table{Columns: []module.Column{{Name: "cluster"}, {Name: "result"}}, Marks: map[int]string{}}
	if slices.ContainsFunc(rows, func(r Row) bool { return r.Note != "" }) {
		t.Columns = append(t.Columns, module.Column{Name: "note"})
	}
	var next folded[string]
	for i, r := range rows {
		t.Rows = append(t.Rows, []string{r.Cluster, spaced(r.Result), r.Note})
		t.Marks[i] = "block"
		if r.Code == engine.ExitDone || r.Code == engine.ExitChanges {
			t.Marks[i] = map[int]string{engine.ExitChanges: "warn"}[r.Code]
		}
		if r.Next != "" {
			next.add(r.Next, r.Cluster)
		}
	}
	lines := append([]string{l.paint(strong, title), ""}, l.table(t)...)
	for i, command := range next.keys {
		if i == 0 {
			lines = append(lines, "", "Next steps:")
		}
		lines = append(lines, fmt.Sprintf("  %s:  %s", hostList(next.on[command], 3), Clean(command)))
	}
	return writeLines(w, lines)
}

// folded collects things in the order in which they first occur, each with the clusters, hosts or tasks that have it.
type folded[K comparable] struct {
	keys []K
	on   map[K][]string
}

func (f *folded[K]) add(key K, name string) {
	if f.on == nil {
		f.on = map[K][]string{}
	}
	if f.on[key] == nil {
		f.keys = append(f.keys, key)
	}
	f.on[key] = lists.AppendNew(f.on[key], name)
}

// sections puts the keys together that the same clusters have. total is the number of all clusters.
func (f *folded[K]) sections(total int) (sections []section[K]) {
	for _, key := range f.keys {
		on := f.on[key]
		i := slices.IndexFunc(sections, func(s section[K]) bool { return slices.Equal(s.clusters, on) })
		if i < 0 {
			i, sections = len(sections), append(sections, section[K]{clusters: on, names: strings.Join(on, ", ")})
		}
		if sections[i].keys = append(sections[i].keys, key); len(on) == total && total > 2 {
			sections[i].names = "all " + Count(total, "cluster")
		}
	}
	return sections
}

type section[K comparable] struct {
	clusters []string
	names    string
	keys     []K
}

// ClusterPlan is the share of one cluster in a plan for several.
type ClusterPlan struct {
	Row
	// Plan is nil if there is none. Out says that it will not be applied: only its problems are shown.
	Plan  *engine.Plan
	Out   bool
	Nodes []string
}

// PlanResult sums a plan up for the line of its cluster.
func PlanResult(p *engine.Plan) string {
	if away, _, _ := p.Unreached(); p.Blocked() != nil && len(away) > 0 {
		return "cannot reach " + hostList(away, 3)
	} else if code := p.ExitCode(false); code == engine.ExitRefused {
		return "refused"
	} else if code != engine.ExitDone {
		return "cannot be planned"
	}
	if len(p.Incomplete) > 0 {
		return cmp.Or(planCounts(p), "no changes so far") + "; incomplete"
	}
	if p.Empty() && len(p.Findings) > 0 {
		return "no changes; " + Count(len(p.Findings), "finding")
	}
	return cmp.Or(planCounts(p), "no changes")
}

// Plans writes one plan for several clusters: a line for each, and then once what is the same on several.
func Plans(w io.Writer, runbook string, all []ClusterPlan, l Look) error {
	_, err := io.WriteString(w, l.fitting(func(folded bool) string {
		v := &manyView{planView: planView{Look: l, plan: &engine.Plan{Runbook: runbook}, folded: folded}, all: all}
		return v.render()
	}))
	return err
}

func (v *manyView) render() string {
	var rows []Row
	var out []string
	busy := 0
	for _, c := range v.all {
		if rows = append(rows, c.Row); c.Out {
			out = append(out, c.Cluster)
		} else if c.Plan != nil && !c.Plan.Empty() {
			v.plan.Tasks, busy = append(v.plan.Tasks, c.Plan.Tasks...), busy+1
			v.short = v.short || !v.Whole && slices.ContainsFunc(c.Plan.Blocks, func(b engine.BlockPlan) bool { return b.Rounds > 0 })
		}
	}
	title := fmt.Sprintf("Plan for %s on %s", v.plan.Runbook, Count(len(v.all), "cluster"))
	_ = Clusters(v, title, rows, v.Look) // a builder does not fail
	v.column, v.folded = v.nameWidth(), v.folded && !v.short
	var steps []string
	for _, t := range v.plan.Tasks {
		steps = lists.AppendNew(steps, t.Step)
	}
	if !v.Summary {
		v.withForecasts(func() {
			for _, step := range steps {
				v.step(step)
			}
		})
		v.writeSigns()
		v.packages()
	}
	v.remarks()
	v.paragraph()
	if len(out) > 0 {
		v.hanging(v.paint(bad, "Skipped:")+" ", plain, strings.Join(out, ", ")+". Nothing will be changed there.")
	}
	switch text := fmt.Sprintf("%s on %s.", cmp.Or(planCounts(v.plan), "changes that are not known yet"), Count(busy, "cluster")); {
	case busy > 0 && !v.Summary && (v.short || v.folded || v.counted):
		v.hanging(v.label("Plan"), plain, text+" -v shows all."+strings.Join(v.legend, ""))
	case busy > 0:
		v.hanging(v.label("Plan"), plain, text)
	case len(out) == 0:
		v.line("%s", v.paint(strong, "No changes."))
	}
	return v.String()
}

// manyView writes the plans of several clusters. Its plan has the tasks of all that will be applied.
type manyView struct {
	planView
	all []ClusterPlan
}

// text is what write says of one cluster. Where it names all the nodes, that is said in words which other clusters share.
func (v *manyView) text(c ClusterPlan, write func(*planView)) string {
	one := &planView{Look: v.Look, plan: c.Plan, short: v.short}
	write(one)
	text := strings.Trim(one.String(), "\n")
	if v.counted = v.counted || one.counted; len(c.Nodes) > 1 {
		nodes := v.Look.hosts(c.Nodes, 3)
		text = strings.NewReplacer(" "+nodes+"  ", " "+allNodes+"  ", " on "+nodes, " on "+allNodes).Replace(text)
	}
	return text
}

// piece is one change of a task, whichever host it is on, or a text about the task.
type piece struct{ item, change, text string }

// step writes a task with its changes, under the names of the clusters that share them.
func (v *manyView) step(step string) {
	var pieces folded[piece]
	tasks, title := map[string]engine.TaskPlan{}, ""
	var changes []plannedChange
	for _, c := range v.all {
		if c.Plan == nil || c.Out {
			continue
		}
		i := slices.IndexFunc(c.Plan.Tasks, func(t engine.TaskPlan) bool { return t.Step == step })
		if i < 0 {
			continue
		}
		t := c.Plan.Tasks[i]
		tasks[c.Cluster], title = t, v.taskTitle(t.Module, stepName(step, v.plan.Runbook))
		for item, change := range itemChanges(t) {
			pieces.add(piece{item: item, change: changeKey(change)}, c.Cluster)
			changes = append(changes, change)
		}
		text := v.text(c, func(one *planView) {
			if t.Deferred != "" {
				one.hanging("    "+one.paint(caution, "?")+" ", caution, deferredTaskText(t))
			} else if !v.short || hasClosedGate(t) {
				one.gates(t)
			}
			one.deferred(t)
			one.writeChecks(t)
		})
		if text != "" {
			pieces.add(piece{text: text}, c.Cluster)
		}
	}
	if len(pieces.keys) == 0 {
		return
	}
	if !v.folded || v.plan.Tasks[0].Step == step {
		v.paragraph()
	}
	if len(changes) == 0 {
		v.line("%s %s", v.paint(caution, "?"), title)
	} else {
		mark, r := taskSymbol(changes)
		v.line("%s %s%s", v.paint(r, mark), pad(title+"  ", v.column), v.paint(dim, changeCount(changes)))
	}
	for _, s := range pieces.sections(len(v.all)) {
		if !v.folded || len(s.clusters) < len(v.all) || len(s.keys) < len(pieces.keys) {
			v.hanging("  ", accent, "on "+s.names)
		}
		if t := v.shared(s, tasks); v.short || v.folded {
			v.shortChanges("", taskChanges(t), func(hosts []string) string { return hostList(hosts, 3) }, "    ")
		} else {
			v.taskBody(t)
		}
		for _, p := range s.keys {
			if p.text != "" {
				v.line("%s", p.text)
			}
		}
	}
}

// The hosts of a change, in words that fit every cluster.
const (
	allNodes  = "all nodes"
	firstNode = "first node"
)

// shared is a task with the changes of a section. One that every cluster has on the same of its nodes stands once, for them all.
func (v *manyView) shared(s section[piece], tasks map[string]engine.TaskPlan) (t engine.TaskPlan) {
	type occurrence struct {
		changes []plannedChange
		where   string
	}
	found := map[piece]*occurrence{}
	for _, p := range s.keys {
		found[p] = &occurrence{}
	}
	for _, c := range v.all {
		if !slices.Contains(s.clusters, c.Cluster) {
			continue
		}
		hosts := map[*occurrence][]string{}
		for item, change := range itemChanges(tasks[c.Cluster]) {
			if o := found[piece{item: item, change: changeKey(change)}]; o != nil {
				o.changes, hosts[o] = append(o.changes, change), append(hosts[o], change.Host)
			}
		}
		for o, on := range hosts {
			where := ""
			if slices.Equal(slices.Sorted(slices.Values(on)), slices.Sorted(slices.Values(c.Nodes))) {
				where = allNodes
			} else if len(on) == 1 && slices.Index(c.Nodes, on[0]) == 0 {
				where = firstNode
			}
			if c.Cluster != s.clusters[0] && where != o.where {
				where = ""
			}
			o.where = where
		}
	}
	for _, p := range s.keys {
		o := found[p]
		if o.where != "" && len(o.changes) > 1 {
			o.changes = []plannedChange{groupChanges(o.changes)[0].plannedChange}
			o.changes[0].Host = o.where
		}
		for _, c := range o.changes {
			if n := len(t.Hosts); n == 0 || t.Hosts[n-1].Item != p.item || t.Hosts[n-1].Condition != c.condition {
				t.Hosts = append(t.Hosts, engine.HostPlan{Item: p.item, Condition: c.condition})
			}
			last := &t.Hosts[len(t.Hosts)-1]
			last.Changes = append(last.Changes, c.Change)
		}
	}
	return t
}

// remarks writes what follows the tasks in the plan of each cluster. Equal paragraphs stand once.
func (v *manyView) remarks() {
	var paragraphs folded[string]
	for _, c := range v.all {
		writers := []func(*planView){(*planView).lists, (*planView).problems}
		if !c.Out {
			writers = slices.Concat([]func(*planView){(*planView).blocks, (*planView).warnings, (*planView).notInEffect}, writers)
			if !v.Summary {
				writers = slices.Insert(writers, 0, (*planView).writeDoneBefore, func(one *planView) { one.writeCheckedAgain() })
			}
			writers = append(writers, func(one *planView) {
				one.WriteString(strings.Join(one.partial(c.Plan.Partial), "\n"))
			}, func(one *planView) {
				one.outlook(outlookOf(c.Plan))
				one.incomplete()
			})
		}
		for _, write := range writers {
			if c.Plan == nil {
				break
			}
			if text := v.text(c, write); text != "" {
				paragraphs.add(text, c.Cluster)
			}
		}
	}
	for _, s := range paragraphs.sections(len(v.all)) {
		v.paragraph()
		v.hanging("", accent, "On "+s.names)
		v.line("%s", strings.Join(s.keys, "\n\n"))
	}
}

package siteimport

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// Planner loads the text of a site and plans it, with env added to the environment. It returns the problems of a text
// that does not load, or else the plan.
type Planner func(ctx context.Context, text []byte, env []string) (*engine.Plan, diag.List, error)

// part is what an import can do without: a task, an argument of a task, or a detail of a node.
type part struct {
	name  string // for people
	task  string // the label, if the part is a whole task
	lines hcl.Range
}

// omission is a part that is left out. It stays in the file as a comment, unless it is secret or too large.
type omission struct {
	part
	why    string
	erased bool
}

// check leaves out one part after another, until the text holds no secret, loads, and plans to no changes.
func (w *writer) check(ctx context.Context, text []byte, try Planner) ([]byte, error) {
	parts := partsOf(text)
	out := unwritableIn(text, parts)
	for {
		if len(out) > 0 {
			text = w.omit(text, out)
			parts = partsOf(text)
		}
		plan, problems, err := try(ctx, text, w.env)
		switch {
		case err != nil:
			return nil, fmt.Errorf("cannot plan the imported site: %w", err)
		case problems.HasErrors():
			if out = invalidIn(parts, problems); len(out) == 0 {
				return nil, fmt.Errorf("the imported site cannot be loaded, so nothing was written: %w", problems)
			}
		case w.Members != nil && w.Members.Cluster != nil && !bool(w.Members.Cluster.Quorate):
			w.note("the cluster has no quorum, so the site is not checked by a plan; run pxrun plan when quorum is restored")
			return text, nil
		case unreadIn(plan) != "":
			return nil, guestsUnread(unreadIn(plan))
		default:
			var away []string
			if out, away = unsettledIn(parts, plan); len(out) == 0 {
				if len(away) > 0 {
					w.note("these tasks are not checked, because a node cannot be reached: %s", strings.Join(away, ", "))
				}
				return text, nil
			}
		}
	}
}

// partsOf lists the parts of a text, arguments before their task.
func partsOf(text []byte) (parts []part) {
	file, _ := hclsyntax.ParseConfig(text, "", hcl.InitialPos) // the planner reports what is wrong
	var visit func(b *hclsyntax.Block, owner string)
	visit = func(b *hclsyntax.Block, owner string) {
		isTask := b.Type == "task" && len(b.Labels) == 2
		switch {
		case isTask:
			owner = taskName(text, b)
		case b.Type == "node":
			owner = "node " + b.Labels[0]
		case owner != "":
			owner = fmt.Sprintf("%s %s of %s", b.Type, strings.Join(b.Labels, " "), owner)
		}
		for _, inner := range b.Body.Blocks {
			visit(inner, owner)
		}
		for _, name := range slices.Sorted(maps.Keys(b.Body.Attributes)) {
			if owner != "" && !slices.Contains([]string{"address", "hosts", "id", "name", "type", "resources"}, name) {
				parts = append(parts, part{name: name + " of " + owner, lines: b.Body.Attributes[name].Range()})
			}
		}
		if isTask {
			parts = append(parts, part{name: owner, task: b.Labels[1], lines: b.Range()})
		} else if owner != "" && b.Type != "node" {
			parts = append(parts, part{name: owner, lines: b.Range()})
		}
	}
	if body, ok := file.Body.(*hclsyntax.Body); ok {
		for _, b := range body.Blocks {
			visit(b, "")
		}
	}
	return parts
}

// taskName calls a task by its module and by the name that Proxmox VE has for its subject.
func taskName(text []byte, b *hclsyntax.Block) string {
	for _, name := range []string{"id", "name", "resources"} {
		if a := b.Body.Attributes[name]; a != nil {
			return b.Labels[0] + " " + strings.NewReplacer(`"`, "", "[", "", "]", "").Replace(string(a.Expr.Range().SliceBytes(text)))
		}
	}
	return strings.Join(b.Labels, " ")
}

// unwritableIn finds the smallest parts that hold a secret, and the tasks that no file could hold.
func unwritableIn(text []byte, parts []part) (out []omission) {
	judged := map[string]bool{}                                           // by line, since a line belongs to several parts
	plain := strings.NewReplacer(`\n`, "\n", "= true", "", "= false", "") // a switch holds no secret
	isSecret := func(line string) bool {
		line = plain.Replace(strings.TrimSpace(line))
		if _, ok := judged[line]; !ok {
			judged[line] = secret.InTemplate(line)
		}
		return judged[line]
	}
	for _, p := range parts {
		source := string(p.lines.SliceBytes(text))
		switch {
		case p.task != "" && len(source) > maxTaskSize:
			out = append(out, omission{part: p, why: "it is too large for a site file", erased: true})
		case len(out) > 0 && p.lines.Overlaps(out[len(out)-1].lines):
		case slices.ContainsFunc(strings.Split(source, "\n"), isSecret):
			out = append(out, omission{part: p, why: "it seems to contain a secret", erased: true})
		}
	}
	return out
}

// invalidIn finds the smallest part around each error.
func invalidIn(parts []part, problems diag.List) (out []omission) {
	for _, d := range problems {
		if d.Severity != hcl.DiagError || d.Subject == nil {
			continue
		}
		if faulty, ok := lists.Find(parts, func(p part) bool { return p.lines.ContainsOffset(d.Subject.Start.Byte) }); ok {
			out = append(out, omission{part: faulty, why: cmp.Or(d.Detail, d.Summary)})
		}
	}
	return out
}

// unreadIn says why a plan could not read the guests. That is no fault of their tasks, so these must not be left out.
func unreadIn(plan *engine.Plan) string {
	for _, t := range plan.Tasks {
		for _, h := range t.Hosts {
			for _, r := range h.Refused {
				if makesGuests(t.Module) && r.Code == reasons.UnreadGuests {
					return r.Saw
				}
			}
		}
	}
	return ""
}

// unsettledIn finds the tasks that would fail or change something, and those that could not reach their hosts. The plans
// of later tasks build on changes. So after the first, it takes only the further changes of the same module.
func unsettledIn(parts []part, plan *engine.Plan) (out []omission, away []string) {
	tasks := map[string]part{}
	for _, p := range parts {
		tasks[p.task] = p
	}
	var changing string
	for _, t := range plan.Tasks {
		p, known := tasks[path.Base(t.Step)]
		switch why, changes, unreachable := verdict(t); {
		case !known, changing != "" && (t.Module != changing || !changes):
		case unreachable:
			away = append(away, p.task)
		case why != "":
			if out = append(out, omission{part: p, why: why}); changes {
				changing = t.Module
			}
		}
	}
	return out, away
}

func verdict(t engine.TaskPlan) (why string, changes, unreachable bool) {
	why = t.Deferred
	for _, h := range t.Hosts {
		switch {
		case h.Unreachable || len(h.Away) > 0 && h.Error != "":
			unreachable = true
		case len(h.Refused) > 0:
			var seen []string
			for _, r := range h.Refused {
				text := cmp.Or(r.Saw, r.Gate)
				if r.Host != "" {
					text = r.Host + ": " + text
				}
				seen = append(seen, text)
			}
			why = "its plan is refused: " + strings.Join(seen, "; ")
		case len(h.Changes) > 0:
			return "applying it would " + h.Changes[0].Summary, true, false
		default:
			why = cmp.Or(why, h.Error, h.Deferred)
		}
	}
	return why, false, unreachable
}

// omit takes parts out of a text, and notes each.
func (w *writer) omit(text []byte, out []omission) []byte {
	lines, done := bytes.SplitAfter(text, []byte("\n")), map[hcl.Range]bool{}
	for _, o := range out {
		if done[o.lines] {
			continue
		}
		done[o.lines] = true
		why := strings.Join(strings.Fields(o.why), " ")
		w.note("%s is not imported: %s", o.name, why)
		first := o.lines.Start.Line - 1
		indent := len(lines[first]) - len(bytes.TrimLeft(lines[first], " "))
		for i := first; i < o.lines.End.Line; i++ {
			if o.erased {
				lines[i] = nil
			} else {
				lines[i] = append([]byte("# "), bytes.TrimPrefix(lines[i], bytes.Repeat([]byte(" "), indent))...)
			}
		}
		lines[first] = append(fmt.Appendf(nil, "# Left out: %s: %s\n", o.name, why), lines[first]...)
	}
	return hclwrite.Format(bytes.Join(lines, nil))
}

package labsite

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/runbooks"
)

var fileToCheck = lazy.Compile(`'%s'|"%s"|%s`)

// expected is what the tasks of a site ask of a lab in their own words.
func expected(doc *runbooks.Document) lab.Expected {
	e := lab.Expected{Commands: map[string][]machine.Command{}, Wanted: wanted(doc)}
	for _, d := range declarations(doc, "command", "script", "wait_for", "file", "template", "line", "lua", "api_object") {
		c := d.command()
		if d.module == "api_object" {
			fields := slices.Concat(d.keys("values"), d.keys("create"), d.keys("secrets"), d.values["always"])
			e.Objects = append(e.Objects, pvetool.Declared{Path: d.get("path"), Key: d.get("key"), Fields: fields})
		}
		if c.Script != "" || len(c.Argv) > 0 {
			e.Commands[d.host] = append(e.Commands[d.host], c)
		} else if d.module == "command" || d.module == "lua" {
			e.Loose = true
		}
	}
	return e
}

// command is the user's own command in a task, if it has one.
func (d declared) command() machine.Command {
	c := machine.Command{
		Script:  cmp.Or(d.get("run"), d.get("command"), fileToCheck.ReplaceAllString(d.get("validate"), `"$$1"`)),
		Argv:    d.values["argv"],
		Creates: d.get("creates"), Removes: d.get("removes"), Unless: d.get("unless"), OnlyIf: d.get("only_if"),
		Env: map[string]string{}, Output: d.output,
	}
	for _, name := range d.keys("env") {
		c.Env[name] = d.get("env." + name)
	}
	if d.module == "script" {
		text, _ := input.Load(d.get("source"), input.Foreign) // the task reports a file that it cannot read
		c.Script, c.Argv = cmp.Or(d.get("content"), string(text)), d.values["interpreter"]
		if len(c.Argv) == 0 {
			c.Argv = input.Interpreter([]byte(c.Script))
		}
	}
	return c
}

// keys are those of an argument that is a map.
func (d declared) keys(argument string) (keys []string) {
	for path := range d.values {
		if key, ok := strings.CutPrefix(path, argument+"."); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

// Expect tells the lab the site that is about to run. loose says that a script adds commands of its own.
// With a cluster, the nodes of the others keep what they expect: they may have runs too.
func (l *Access) Expect(ctx context.Context, doc *runbooks.Document, cluster string, loose bool) error {
	e := expected(concerning(doc, cluster))
	for _, c := range doc.Site.Clusters {
		if cluster != "" && c.Name != cluster {
			e.Others = append(e.Others, c.Nodes...)
		}
	}
	e.Loose = e.Loose || loose
	answer, err := l.lab.Ask(ctx, lab.Request{Op: "expect", Expected: e})
	l.mark, l.expected = answer.Mark, e
	return err
}

// concerning leaves out the runbooks that keep to other clusters.
func concerning(doc *runbooks.Document, cluster string) *runbooks.Document {
	if cluster == "" {
		return doc
	}
	common := func(name string) bool { h, _ := doc.Site.Host(name); return h.Cluster == "" }
	hasCommon := slices.ContainsFunc(doc.Site.Hosts, func(h inventory.Host) bool { return h.Cluster == "" })
	onCommon := func(t *engine.Task) bool {
		if t.Hosts == nil {
			return false
		}
		hosts, _, _ := t.Hosts(engine.Scope{}) // what is not known counts as the cluster
		return slices.ContainsFunc(hosts, common)
	}
	part := *doc
	part.Runbooks = lists.Filter(doc.Runbooks, func(info runbooks.RunbookInfo) bool {
		own := info.Cluster == "" || info.Cluster == cluster || slices.Contains(info.Clusters, cluster)
		if own || !hasCommon {
			return own
		}
		book, _ := doc.Runbook(info.Name)
		return book != nil && slices.ContainsFunc(book.Tasks(), onCommon)
	})
	return &part
}

// NotTried says what the lab has not tried since Expect, or since the last call.
func (l *Access) NotTried(ctx context.Context) []string {
	answer, err := l.lab.Ask(ctx, lab.Request{Op: "not-tried", Since: l.mark})
	if err != nil {
		return []string{"cannot determine which steps the lab skipped: " + err.Error()}
	}
	l.mark = answer.Mark
	lines := NotTriedNotes(slices.DeleteFunc(answer.NotTried, func(u lab.Untried) bool { return slices.Contains(l.expected.Others, u.Host) }))
	if left := l.follower.leftOut(); len(left) > 0 {
		lines = append(lines, "not tested in the lab: "+strings.Join(left, "; "))
	}
	return lines
}

// NotTriedNotes has a line for each set of hosts.
func NotTriedNotes(list []lab.Untried) (lines []string) {
	hosts, things := map[string][]string{}, map[string][]string{}
	for _, u := range list {
		hosts[u.What] = append(hosts[u.What], u.Host)
	}
	for _, what := range slices.Sorted(maps.Keys(hosts)) {
		on := strings.Join(hosts[what], ", ")
		things[on] = append(things[on], what)
	}
	for _, on := range slices.Sorted(maps.Keys(things)) {
		lines = append(lines, on+": not tested in the lab: "+strings.Join(things[on], "; "))
	}
	return lines
}

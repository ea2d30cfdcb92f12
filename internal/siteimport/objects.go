package siteimport

import (
	"slices"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/pve/object"
)

// objectTask is a task for objects that a module has listed.
type objectTask struct {
	module string
	object.Declared
	hosts []string // nil for a module of the whole cluster
}

// objects writes what the modules have listed.
func (w *writer) objects() {
	for _, t := range w.objectTasks() {
		name := t.Name
		if w.tasks[word(name)] > 0 {
			name = t.module + "_" + name
		}
		b := w.task(t.module, name)
		switch {
		case t.hosts == nil:
		case len(t.hosts) == len(w.Nodes):
			b.SetAttributeTraversal("hosts", traversal("cluster", w.cluster, "nodes"))
		default:
			setList(b, "hosts", t.hosts)
		}
		object.Write(b, t.Args)
	}
}

// objectTasks makes one task of those that are equal on several nodes, and notes what is left out.
func (w *writer) objectTasks() (tasks []*objectTask) {
	byText := map[string]*objectTask{}
	for _, l := range w.Objects {
		if l.Err != nil {
			w.note("not imported: %s, which could not be read on %s: %v", l.Module, l.Node, l.Err)
			continue
		}
		for _, d := range l.Tasks {
			for _, note := range d.Notes {
				w.note("%s", note)
			}
			if d.Args == nil {
				continue
			}
			t := &objectTask{module: l.Module, Declared: d}
			if l.PerHost {
				text := l.Module + "\n" + argsText(d.Args)
				if same := byText[text]; same != nil && !slices.Contains(same.hosts, l.Node) {
					same.hosts = append(same.hosts, l.Node)
					continue
				}
				byText[text], t.hosts = t, []string{l.Node}
			}
			tasks = append(tasks, t)
		}
	}
	return tasks
}

func argsText(args []object.Arg) string {
	file := hclwrite.NewEmptyFile()
	object.Write(file.Body(), args)
	return string(file.Bytes())
}

package siteimport

import (
	"slices"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/object"
)

// objectTask is a task for objects that a module has listed.
type objectTask struct {
	module string
	object.Declared
	hosts []string // nil for a module of the whole cluster
}

func makesGuests(module string) bool { return module == "vm" || module == "container" }

// Modules are those whose objects an import writes. Guests are written on request.
func Modules(all []module.Module, guests bool) []module.Module {
	return slices.DeleteFunc(slices.Clone(all), func(m module.Module) bool { return !guests && makesGuests(m.Spec().Name) })
}

// objects writes the guests that the modules have listed, or the other objects. Guests come first, since HA, jobs, pools
// and ACLs refer to them. So a guest's task does not name its pool: the pool's task has its members.
func (w *writer) objects(guests bool) {
	for _, t := range w.objectTasks(guests) {
		t.Args = slices.DeleteFunc(t.Args, func(arg object.Arg) bool { return guests && arg.Name == "pool" })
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
func (w *writer) objectTasks(guests bool) (tasks []*objectTask) {
	byText := map[string]*objectTask{}
	for _, l := range w.Objects {
		if makesGuests(l.Module) != guests {
			continue
		}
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

package siteimport

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/zclconf/go-cty/cty"
)

// objectTask is a task for objects that a module has listed.
type objectTask struct {
	module string
	object.Declared
	perHost bool
	// nodes are those that it is for, and each has the arguments of each. They are nil for a task of the whole cluster.
	nodes []string
	each  [][]object.Arg
}

func makesGuests(module string) bool { return module == "vm" || module == "container" }

// foundation reports whether storages or guests rest on the objects of a module, so that these come before them.
func (f *Found) foundation(module string) bool { return f.traits[module].Import.First }

func (f *Found) makesNetwork(module string) bool { return f.traits[module].MakesNetwork }

// Modules are those whose objects an import writes. Guests are written on request.
func Modules(all []module.Module, guests bool) []module.Module {
	return slices.DeleteFunc(slices.Clone(all), func(m module.Module) bool { return !guests && makesGuests(m.Spec().Name) })
}

// objects writes the guests that the modules have listed, or the other objects. Guests come first, since HA, jobs, pools
// and ACLs refer to them. So a guest's task does not name its pool: the pool's task has its members.
func (w *writer) objects(guests bool) {
	w.writeObjects(guests, func(module string) bool {
		return makesGuests(module) == guests && !w.foundation(module) && !w.makesNetwork(module)
	})
}

func (w *writer) writeObjects(guests bool, chosen func(module string) bool) {
	for _, t := range w.objectTasks(chosen) {
		t.Args = slices.DeleteFunc(t.Args, func(arg object.Arg) bool { return guests && arg.Name == "pool" })
		name := t.Name
		if len(t.nodes) > 1 {
			name = cmp.Or(strings.TrimSuffix(strings.TrimSuffix(name, t.nodes[0]), "_"), t.module)
		}
		if w.tasks[word(name)] > 0 {
			name = t.module + "_" + name
		}
		b := w.task(t.module, name)
		switch {
		case t.perHost && len(t.nodes) == len(w.Nodes):
			b.SetAttributeTraversal("hosts", traversal("cluster", w.cluster, "nodes"))
		case t.perHost:
			setList(b, "hosts", t.nodes)
		case len(t.nodes) > 1:
			b.SetAttributeRaw("for_each", hclwrite.TokensForFunctionCall("toset", hclwrite.TokensForValue(object.Texts(t.nodes))))
		}
		object.Write(b, t.Args)
		if len(t.nodes) > 1 {
			writeOwn(b, t.nodes, t.each)
		}
	}
}

// ownArguments are those in which equal nodes differ.
var ownArguments = []string{"node", "address", "address6"}

// writeOwn lets the arguments in which nodes differ choose their value by the node.
func writeOwn(b *hclwrite.Body, nodes []string, each [][]object.Arg) {
	blocks := b.Blocks()
	for i, first := range each[0] {
		var inner [][]object.Arg
		values, differ := map[string]cty.Value{}, false
		for n, args := range each {
			if first.Block != nil {
				inner = append(inner, args[i].Block.Args)
			} else {
				values[nodes[n]], differ = args[i].Value, differ || !args[i].Value.RawEquals(first.Value)
			}
		}
		switch {
		case first.Block != nil:
			writeOwn(blocks[0].Body(), nodes, inner)
			blocks = blocks[1:]
		case differ && first.Name == "node":
			b.SetAttributeTraversal(first.Name, traversal("each", "key"))
		case differ:
			index := &hclwrite.Token{Type: hclsyntax.TokenIdent, Bytes: []byte("[self.name]")}
			b.SetAttributeRaw(first.Name, append(hclwrite.TokensForValue(cty.ObjectVal(values)), index))
		}
	}
}

// objectTasks makes one task of those that are equal on several nodes, and notes what is left out.
func (w *writer) objectTasks(chosen func(module string) bool) (tasks []*objectTask) {
	byText := map[string]*objectTask{}
	for _, l := range w.Objects {
		if !chosen(l.Module) {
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
			if d.Args = w.taskWithoutFreeText(l.Module, d.Args); d.Args == nil {
				continue
			}
			t, node := &objectTask{module: l.Module, Declared: d, perHost: l.PerHost}, l.Node
			ofNode := !l.PerHost && len(d.Args) > 0 && d.Args[0].Name == "node"
			if ofNode {
				node = d.Args[0].Value.AsString()
			}
			if l.PerHost || ofNode {
				text := l.Module + "\n" + sharedText(d.Args)
				if same := byText[text]; same != nil && !slices.Contains(same.nodes, node) {
					same.nodes, same.each = append(same.nodes, node), append(same.each, d.Args)
					continue
				}
				byText[text], t.nodes, t.each = t, []string{node}, [][]object.Arg{d.Args}
			}
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// sharedText is the same for the arguments of equal nodes.
func sharedText(args []object.Arg) (text string) {
	for _, arg := range args {
		switch text += "\n" + arg.Name; {
		case arg.Block != nil:
			text += fmt.Sprintf("%q{%s}", arg.Block.Labels, sharedText(arg.Block.Args))
		case !slices.Contains(ownArguments, arg.Name):
			text += "=" + string(hclwrite.TokensForValue(arg.Value).Bytes())
		}
	}
	return text
}

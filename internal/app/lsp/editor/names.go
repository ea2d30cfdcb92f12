package editor

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Names are what the files of a site declare, found without understanding more of them than their blocks.
type Names struct {
	// Of are names by the word that references to them begin with: var, local, secret, host, cluster, group, runbook.
	Of map[string][]string
	// Nodes are those of each cluster, Tasks those of each runbook.
	Nodes, Tasks map[string][]string
	// locals are those of each runbook.
	locals map[string][]string
	// Places are where they are declared, by what expressions call them: "host.web1", "cluster.lab.pve1". What only a runbook knows has
	// its name before that: "all task.announce", "all arg.size".
	Places map[string]hcl.Range
}

// roots are the words that references to blocks begin with, by the blocks' types.
var roots = map[string]string{
	"variable": "var", "secret": "secret", "host": "host", "cluster": "cluster", "group": "group", "runbook": "runbook",
	"library": "library",
}

// NamesIn collects the names that files declare.
func NamesIn(files map[string]*hcl.File) Names {
	n := Names{Of: map[string][]string{}, Nodes: map[string][]string{}, Tasks: map[string][]string{}, Places: map[string]hcl.Range{}}
	n.locals = map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		body, ok := files[name].Body.(*hclsyntax.Body)
		if !ok {
			continue
		}
		for _, b := range body.Blocks {
			n.add(b)
		}
	}
	return n
}

func (n Names) add(b *hclsyntax.Block) {
	if b.Type == "locals" {
		n.Of["local"] = append(n.Of["local"], slices.Sorted(maps.Keys(b.Body.Attributes))...)
		for name, a := range b.Body.Attributes {
			n.Places["local."+name] = a.NameRange
		}
	}
	root := roots[b.Type]
	if root == "" || len(b.Labels) == 0 {
		return
	}
	name := b.Labels[0]
	n.Of[root] = append(n.Of[root], name)
	n.Places[root+"."+name] = b.LabelRanges[0]
	switch b.Type {
	case "cluster":
		n.Nodes[name] = n.labelsOf(b.Body, "node", 0, "cluster."+name+".")
	case "runbook":
		n.Tasks[name] = n.labelsOf(b.Body, "task", 1, name+" task.")
		n.labelsOf(b.Body, "argument", 0, name+" arg.")
		n.addLocals(name, b.Body)
	}
}

func (n Names) addLocals(runbook string, body *hclsyntax.Body) {
	for _, b := range body.Blocks {
		if b.Type != "locals" {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(b.Body.Attributes)) {
			n.locals[runbook] = append(n.locals[runbook], name)
			n.Places[runbook+" local."+name] = b.Body.Attributes[name].NameRange
		}
	}
}

// seenFrom adds the local values of the runbook around a place.
func (n Names) seenFrom(p Place) Names {
	if len(p.Blocks) == 0 || p.Blocks[0].Type != "runbook" || len(p.Blocks[0].Labels) == 0 {
		return n
	}
	if own := n.locals[p.Blocks[0].Labels[0]]; len(own) > 0 {
		n.Of = maps.Clone(n.Of)
		n.Of["local"] = lists.SortedSet(own, n.Of["local"])
	}
	return n
}

// labelsOf are the labels of the blocks of a type in a body, however deep. Their places are kept under the label, behind some words.
func (n Names) labelsOf(body *hclsyntax.Body, kind string, label int, behind string) []string {
	var all []string
	for _, b := range body.Blocks {
		if b.Type == kind && len(b.Labels) > label {
			all = append(all, b.Labels[label])
			n.Places[behind+b.Labels[label]] = b.LabelRanges[label]
			continue
		}
		all = append(all, n.labelsOf(b.Body, kind, label, behind)...)
	}
	return all
}

// always are references that need no declaration, in tasks.
var always = map[string]string{
	"self": "The host that the task runs on.", "each": "With for_each: each.key and each.value.", "task": "Results of earlier tasks.", "arg": "The runbook's arguments.",
}

const iteratorDoc = "The current element of a dynamic block. It has the attributes key and value."

var selfFields = []string{"name", "address", "vars", "cluster", "links", "osds", "id", "votes", "groups", "facts"}

// references are what an expression can go on with: the next name of a chain.
func (n Names) references(p Place) []Item {
	n = n.seenFrom(p)
	at := strings.LastIndexByte(p.Word, '.')
	if at < 0 {
		var items []Item
		for _, root := range slices.Sorted(maps.Keys(n.Of)) {
			items = append(items, Item{Label: root, Kind: Name, Insert: root})
		}
		for _, root := range slices.Sorted(maps.Keys(always)) {
			items = append(items, Item{Label: root, Doc: always[root], Kind: Name, Insert: root})
		}
		for _, root := range p.Iterators {
			items = append(items, Item{Label: root, Doc: iteratorDoc, Kind: Name, Insert: root})
		}
		return items
	}
	before := p.Word[:at+1]
	chain := strings.Split(before[:at], ".")
	var next []string
	switch {
	case len(chain) == 1 && (chain[0] == "each" || slices.Contains(p.Iterators, chain[0])):
		next = []string{"key", "value"}
	case len(chain) == 1 && chain[0] == "self":
		next = selfFields
	case len(chain) == 1 && chain[0] == "task" && len(p.Blocks) > 0 && len(p.Blocks[0].Labels) > 0:
		next = n.Tasks[p.Blocks[0].Labels[0]]
	case len(chain) == 1:
		next = n.Of[chain[0]]
		if chain[0] == "cluster" {
			next = append(slices.Clone(next), "nodes", "name")
		}
	case len(chain) == 2 && chain[0] == "cluster":
		next = append(slices.Clone(n.Nodes[chain[1]]), "nodes", "name")
	case len(chain) == 2 && chain[0] == "library":
		next = []string{"path"}
	case len(chain) == 2 && chain[0] == "group":
		next = []string{"hosts", "name", "vars"}
	}
	var items []Item
	for _, name := range next {
		items = append(items, Item{Label: before + name, Kind: Name, Insert: before + name})
	}
	return items
}

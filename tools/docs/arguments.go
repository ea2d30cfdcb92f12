package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
)

const (
	// commonFrom is the number of modules from which the index describes an argument that they all have.
	commonFrom = 4
	// sharedFrom is the number of equal entries from which a list refers to another list.
	sharedFrom = 4
)

// fieldList is one list of a module's page: its arguments, its outputs, or the fields of a block or an object.
type fieldList struct {
	module  module.Module
	heading string
	place   string // such as "block `pool.erasure_coding`"; empty at the top level
	depth   int
	outputs bool
	size    int

	own    []*schema.Field // the fields that this list describes
	common []*schema.Field // those that the index describes
	shared []*schema.Field // those that source describes
	source *fieldList
}

// fieldLists returns the lists of a module, in the order of its page.
func fieldLists(m module.Module) []*fieldList {
	var all []*fieldList
	var add func(l fieldList, body *schema.Body, outer string)
	add = func(l fieldList, body *schema.Body, outer string) {
		fields := slices.Concat(body.Fields(), body.Blocks())
		if len(fields) == 0 {
			return
		}
		l.own, l.size = slices.Clone(fields), len(fields)
		all = append(all, &l)
		for _, f := range fields {
			if f.Body == nil {
				continue
			}
			kind := "Object"
			if f.Block {
				kind = "Block"
			}
			add(fieldList{
				module: m, depth: l.depth + 1, outputs: l.outputs,
				heading: fmt.Sprintf("### %s `%s%s`", kind, outer, f.Written()),
				place:   fmt.Sprintf("%s `%s%s`", strings.ToLower(kind), outer, f.Name),
			}, f.Body, outer+f.Name+".")
		}
	}
	add(fieldList{module: m, heading: "## Arguments"}, m.Args(), "")
	add(fieldList{module: m, heading: "## Outputs", outputs: true}, m.Outputs(), "")
	return all
}

// moveCommon takes the optional arguments that many modules have in the same form out of their lists, and returns them by name.
func moveCommon(all []*fieldList) []*schema.Field {
	all = slices.DeleteFunc(slices.Clone(all), func(l *fieldList) bool { return l.outputs || l.depth > 0 })
	count := map[string]int{}
	common := map[string]*schema.Field{}
	for _, l := range all {
		for _, f := range l.own {
			text, rival := l.entry(f), common[f.Name]
			count[text]++
			mostUsed := rival == nil || count[text] > count[l.entry(rival)]
			if count[text] >= commonFrom && mostUsed && !f.Required && f.Body == nil {
				common[f.Name] = f
			}
		}
	}
	for _, l := range all {
		l.common, l.own = split(l.own, func(f *schema.Field) bool { return common[f.Name] != nil && l.entry(common[f.Name]) == l.entry(f) })
	}
	return lists.Map(slices.Sorted(maps.Keys(common)), func(name string) *schema.Field { return common[name] })
}

// moveShared lets each list refer to the earlier list that describes the most of its fields. Arguments come before blocks,
// so that the module ceph_pool describes a pool, and the block of ceph_init refers to it.
func moveShared(all []*fieldList) {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b *fieldList) int { return cmp.Compare(a.depth, b.depth) })
	for i, l := range all {
		fields := l.own
		for _, earlier := range all[:i] {
			if earlier.outputs != l.outputs {
				continue
			}
			described := lists.Map(earlier.own, earlier.entry)
			shared, own := split(fields, func(f *schema.Field) bool { return slices.Contains(described, l.entry(f)) })
			if len(own) > 0 { // A reader must see at once what a task needs, and blocks of one name may differ.
				shared, own = split(fields, func(f *schema.Field) bool { return !f.Required && f.Body == nil && slices.Contains(shared, f) })
			}
			if len(shared) >= sharedFrom && len(shared) > len(l.shared) {
				l.shared, l.own, l.source = shared, own, earlier
			}
		}
	}
}

func split(fields []*schema.Field, match func(*schema.Field) bool) (matching, others []*schema.Field) {
	matching = lists.Filter(fields, match)
	return matching, lists.Without(fields, matching...)
}

// markdown is a list and not a table, because many descriptions are too long for a row, which cannot be wrapped.
func (l *fieldList) markdown() string {
	var parts []string
	switch {
	case l.source != nil && len(l.shared) == l.size && l.size == l.source.size:
		parts = append(parts, "The same as "+l.reference()+".\n")
	case l.source != nil:
		parts = append(parts, "As "+l.reference()+": "+names(l.shared)+".\n")
	}
	if len(l.own) > 0 {
		parts = append(parts, strings.Join(lists.Map(l.own, func(f *schema.Field) string { return l.entry(f) + l.example(f) + "\n" }), ""))
	}
	if len(l.common) > 0 {
		parts = append(parts, "[Common arguments](README.md#common-arguments): "+names(l.common)+".\n")
	}
	return "\n" + l.heading + "\n\n" + strings.Join(parts, "\n")
}

func (l *fieldList) reference() string {
	name := l.source.module.Spec().Name
	switch {
	case l.source.place == "":
		return "for " + link(name)
	case name == l.module.Spec().Name:
		return "in the " + l.source.place
	}
	return "in the " + l.source.place + " of " + link(name)
}

func names(fields []*schema.Field) string {
	return strings.Join(lists.Map(fields, func(f *schema.Field) string { return "`" + f.Name + "`" }), ", ")
}

// entry describes a field. It leaves out a bound on one side, such as "at least 1s": the message about a wrong value gives it.
func (l *fieldList) entry(f *schema.Field) string {
	kind := f.Type
	if len(f.OneOf) > 0 {
		values := lists.Map(f.OneOf, func(value string) string { return "`" + value + "`" })
		kind = strings.TrimSuffix(f.Type, "string") + strings.Join(values, ", ")
	}
	if need := need(f); need != "" && !l.outputs {
		kind += "; " + need
	}
	text := fmt.Sprintf("- **`%s`** (%s): %s", f.Name, kind, humanize.Sentence(f.Doc))
	if limits := f.Limits(); strings.Contains(limits, "from ") {
		text += " " + strings.ToUpper(limits[:1]) + limits[1:] + "."
	}
	return text
}

func need(f *schema.Field) string {
	switch {
	case f.Label:
		return "label"
	case f.Repeated:
		return "any number"
	case f.Required:
		return "required"
	case f.Default != "":
		return "default `" + f.Default + "`"
	}
	return ""
}

// example is a field's example, unless the page has one already.
func (l *fieldList) example(f *schema.Field) string {
	onPage := l.module != nil && regexp.MustCompile(`\s`+f.Name+` += `).MatchString(l.module.Spec().Doc)
	if f.Example == "" || len(f.OneOf) > 0 || onPage {
		return ""
	}
	return " Example: `" + f.Example + "`."
}

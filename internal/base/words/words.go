// Package words leads from the names that Proxmox VE, the bpg provider of Terraform and Ansible use to those of pxrun.
// It knows the API's names from the pve tags of the arguments, and all others from words.txt.
package words

import (
	"cmp"
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
)

//go:embed words.txt
var table string

// row says what some words of others mean in a place: ours, or a sentence.
type row struct {
	ours, sentence string
	theirs         []string
}

// rows are those of words.txt, by place.
var rows = sync.OnceValue(func() map[string][]row {
	all := map[string][]row{}
	var places []string
	for line := range strings.Lines(strings.ReplaceAll(table, "\n\t", " ")) {
		switch line = strings.TrimSpace(line); {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			places = strings.Fields(strings.Trim(line, "[]"))
		default:
			theirs, ours, _ := strings.Cut(line, " -> ")
			r := row{ours: ours, theirs: strings.Fields(theirs)}
			if strings.HasSuffix(ours, ".") {
				r.ours, r.sentence = "", ours
			}
			for _, place := range places {
				all[place] = append(all[place], r)
			}
		}
	}
	return all
})

// plain leaves out what is only a matter of style: case, and the marks between words.
var plain = strings.NewReplacer("_", "", "-", "")

func same(a, b string) bool { return strings.EqualFold(plain.Replace(a), plain.Replace(b)) }

// match finds the row's word for a name. For a pattern that is the name itself.
func (r row) match(name string) (word string, slot, ok bool) {
	for _, word := range r.theirs {
		if same(word, name) {
			return word, false, true
		}
		stem, numbered := strings.CutSuffix(word, "#")
		if numbered && stem != name && stem == strings.TrimRight(name, "0123456789") {
			return name, true, true
		}
		if ok, _ := path.Match(word, name); ok { // a test proves the patterns
			return name, false, true
		}
	}
	return "", false, false
}

// Place is a module's arguments, or a block in them.
type Place struct {
	name  string // as in words.txt: vm, vm.disk
	field *schema.Field
	body  *schema.Body
	outer *Place
}

// In is the place of a module's own arguments. Without a body it is a block of the language, which has only sentences.
func In(module string, args *schema.Body) *Place { return &Place{name: module, body: args} }

// Block is the place inside a block; nil if there is no such block.
func (p *Place) Block(name string) *Place {
	if p != nil && p.body != nil {
		if f, ok := p.body.Field(name); ok && f.Block {
			return &Place{name: p.name + "." + name, field: f, body: f.Body, outer: p}
		}
	}
	return nil
}

// Meaning is what another tool's word stands for.
type Meaning struct {
	// Name is our argument or block in the place, and Form how the whole is written: nic "net0" { vlan = … }.
	Name, Form string
	// Remark is a sentence that follows the form, or stands alone.
	Remark string
	// Inside is the block that the word stands for, if it is one.
	Inside *Place
}

// Meaning looks a word up: in the place, then in its blocks, then around it.
func (p *Place) Meaning(name string) (Meaning, bool) {
	if p == nil {
		return Meaning{}, false
	}
	if m, ok := p.Here(name); ok || p.body == nil {
		return m, ok
	}
	if m, ok := p.listed(name, "*"); ok {
		return m, true
	}
	var found Meaning
	for _, f := range p.body.Blocks() {
		if m, ok := p.Block(f.Name).Here(name); ok && m.Name != "" && !strings.HasPrefix(m.Form, "the ") {
			found.Name = cmp.Or(found.Name, f.Name)
			found.Form = strings.TrimPrefix(found.Form+" or "+header(f, "")+" { "+assignment(m.Form)+" }", " or ")
		}
	}
	if found.Name == "" && p.outer != nil {
		if m, ok := p.outer.Here(name); ok && m.Form != "" {
			return Meaning{Form: m.Form, Remark: "It belongs outside this block."}, true
		}
	}
	return found, found.Name != ""
}

// Here looks a word up in the place alone.
func (p *Place) Here(name string) (Meaning, bool) {
	if m, ok := p.Listed(name); ok || p.body == nil {
		return m, ok
	}
	for _, f := range slices.Concat(p.body.Fields(), p.body.Blocks()) {
		if same(f.Name, name) || same(f.API, name) {
			return p.resolve(f.Name, name, false)
		}
	}
	return Meaning{}, false
}

// Listed is what words.txt says of a word in the place. It may also be a word that has another meaning in pxrun.
func (p *Place) Listed(name string) (Meaning, bool) {
	if p == nil {
		return Meaning{}, false
	}
	return p.listed(name, p.name)
}

func (p *Place) listed(name, place string) (Meaning, bool) {
	for _, r := range rows()[place] {
		word, slot, ok := r.match(name)
		if ok && r.sentence != "" {
			return Meaning{Remark: r.sentence}, true
		} else if !ok {
			continue
		}
		if m, ok := p.resolve(r.ours, word, slot); ok {
			return m, true
		}
	}
	return Meaning{}, false
}

// resolve writes out a path of words.txt, if the place has it. slot says that the word is the label of a block.
func (p *Place) resolve(ours, word string, slot bool) (Meaning, bool) {
	ours, opposite := strings.CutPrefix(ours, "!")
	name, rest, _ := strings.Cut(ours, ".")
	f, ok := p.body.Field(name)
	if !ok {
		return Meaning{}, false
	}
	m := Meaning{Name: name, Form: `"` + name + `"`}
	switch {
	case f.Label:
		m.Form = "the label of the block " + header(p.field, "") + " { … }"
	case f.Block && rest == "" && slot:
		m.Form, m.Inside = "the block "+header(f, word)+" { … }", p.Block(name)
	case f.Block && rest == "":
		m.Form, m.Inside = "the block "+header(f, "")+" { … }", p.Block(name)
	case f.Block:
		inner, ok := p.Block(name).resolve(rest, word, false)
		if !ok {
			return Meaning{}, false
		}
		m.Form = header(f, "") + " { " + assignment(inner.Form) + " }"
	case rest != "":
		m.Form = fmt.Sprintf("%s = { %s = … }", name, strings.ReplaceAll(rest, "*", word))
	}
	if opposite {
		m.Remark = "It has the opposite meaning."
	}
	return m, true
}

// assignment is a form as it stands inside a block.
func assignment(form string) string {
	if name, bare := strings.CutPrefix(form, `"`); bare {
		return strings.TrimSuffix(name, `"`) + " = …"
	}
	return form
}

func header(block *schema.Field, label string) string {
	text := block.Name
	for _, f := range block.Body.Fields() {
		if f.Label {
			text += ` "` + cmp.Or(label, "<"+f.Name+">") + `"`
		}
	}
	return text
}

// Open reports whether the place passes further options on to Proxmox VE.
func (p *Place) Open() bool {
	if p == nil || p.body == nil {
		return false
	}
	f, ok := p.body.Field("options")
	return ok && strings.HasPrefix(f.Type, "map")
}

// Module is our module for another tool's resource or module, or a sentence; both are "" if there is none.
func Module(name string, ours []string) (module, sentence string) {
	name = name[strings.LastIndex(name, ".")+1:] // the collection of an Ansible module
	name = strings.TrimPrefix(strings.TrimPrefix(name, "proxmox_"), "virtual_environment_")
	if match, ok := lists.Find(ours, func(own string) bool { return same(own, name) }); ok {
		return match, ""
	}
	for _, r := range rows()["task"] {
		if _, _, ok := r.match(name); ok {
			return r.ours, r.sentence
		}
	}
	return "", ""
}

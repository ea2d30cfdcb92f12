package editor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// Item is something that could be written at a place.
type Item struct {
	// Label is the whole word, Doc a sentence about it.
	Label, Doc string
	Kind       ItemKind
	// Insert is what replaces the word that was begun, with $1 … $0 for what is left to fill in.
	Insert string
}

// ItemKind is what an item is.
type ItemKind int

// The kinds of items.
const (
	Attribute ItemKind = iota
	Block
	Module
	Name
	Word
)

// Complete lists what could be written at a place, with the names that the site has. What does not begin with the word that was
// begun is left out.
func Complete(language *runbooks.BlockType, names Names, p Place) []Item {
	var items []Item
	switch p.Kind {
	case Statement:
		items = statements(inner(language, p.Blocks), p.Used)
	case Label:
		items = labels(inner(language, p.Blocks), names, p.Head)
	case Value:
		items = values(inner(language, p.Blocks), names, p)
	}
	return slices.DeleteFunc(items, func(i Item) bool { return !strings.HasPrefix(i.Label, p.Word) })
}

// inner is the type of the innermost of some blocks; nil where the language has none.
func inner(b *runbooks.BlockType, blocks []Written) *runbooks.BlockType {
	for _, w := range blocks {
		next, ok := b.Block(w.Type)
		if !ok {
			return nil
		}
		if len(w.Labels) > 0 && next.Kinds[w.Labels[0]] != nil {
			next = next.Kinds[w.Labels[0]]
		}
		b = next
	}
	return b
}

func statements(b *runbooks.BlockType, used []string) []Item {
	if b == nil {
		return nil
	}
	var items []Item
	for _, a := range b.Attributes {
		if !slices.Contains(used, a.Name) {
			items = append(items, Item{Label: a.Name, Doc: a.Doc, Kind: Attribute, Insert: a.Name + " = " + blank(a)})
		}
	}
	for _, inner := range b.Blocks {
		head := inner.Name
		for i := range inner.Labels {
			head += fmt.Sprintf(` "$%d"`, i+1)
		}
		items = append(items, Item{Label: inner.Name, Doc: inner.Doc, Kind: Block, Insert: head + " {\n  $0\n}"})
	}
	return items
}

// blank is a value that is to be filled in.
func blank(a runbooks.AttributeType) string {
	switch a.Schema["type"] {
	case "string":
		return `"$0"`
	case "array":
		return "[$0]"
	case "object":
		return "{ $0 }"
	}
	return "$0"
}

func labels(b *runbooks.BlockType, names Names, head Written) []Item {
	if b == nil || len(head.Labels) > 0 {
		return nil
	}
	next, ok := b.Block(head.Type)
	if !ok {
		return nil
	}
	var items []Item
	for name, kind := range next.Kinds {
		items = append(items, Item{Label: name, Doc: kind.Doc, Kind: Module, Insert: name})
	}
	if head.Type == "task" || head.Type == "hook" {
		for _, name := range names.Of["runbook"] {
			items = append(items, Item{Label: name, Doc: "A runbook of the site.", Kind: Module, Insert: name})
		}
	}
	if head.Type == "hook" {
		for _, name := range stock.Names() {
			items = append(items, Item{Label: name, Doc: stock.Description(name) + ".", Kind: Module, Insert: name})
		}
	}
	slices.SortFunc(items, func(a, b Item) int { return strings.Compare(a.Label, b.Label) })
	return items
}

func values(b *runbooks.BlockType, names Names, p Place) []Item {
	if !p.Quoted {
		return append(words(b, p, `"`), names.references(p)...)
	}
	items := words(b, p, "")
	if p.Attribute == "script" {
		for _, s := range stock.Scripts() {
			items = append(items, Item{Label: schema.BuiltIn + s.Name, Doc: s.Summary, Kind: Word, Insert: schema.BuiltIn + s.Name})
		}
	}
	return items
}

// words are the few values that some attributes take.
func words(b *runbooks.BlockType, p Place, quote string) []Item {
	if b == nil {
		return nil
	}
	a, _ := b.Attribute(p.Attribute)
	var items []Item
	switch known := a.Schema["enum"].(type) {
	case []string:
		for _, word := range known {
			items = append(items, Item{Label: word, Kind: Word, Insert: quote + word + quote})
		}
	case []any:
		for _, word := range known {
			items = append(items, Item{Label: fmt.Sprint(word), Kind: Word, Insert: quote + fmt.Sprint(word) + quote})
		}
	}
	if a.Schema["type"] == "boolean" && quote != "" {
		items = append(items, Item{Label: "true", Kind: Word, Insert: "true"}, Item{Label: "false", Kind: Word, Insert: "false"})
	}
	return items
}

// Package permit represents advice to the user as structured data: a sentence, and the attribute settings that
// it mentions. The message, the flags for a built-in runbook and the choices on a web page are all derived from it.
//
// Advice says how to fix the cause of a refusal, or how to continue despite it. Modules compose it from parts:
//
//	permit.Set("overcommit", true).Then(" migrates the guests anyway")
package permit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Permission is a sentence with the settings that it names. The zero value means no advice. It is comparable with ==, so that
// equal advice, and diagnoses that hold it, can be merged.
type Permission struct {
	text string
	// last holds the link of the last setting, or nil. It is an interface so that == compares the whole list by content.
	// A pointer would be compared by address, and a slice cannot be compared.
	last any
}

// link is an element of an immutable list of settings, which leads from the last setting to the first.
type link struct {
	setting Setting
	earlier any
}

// Setting is an attribute that advice names.
type Setting struct {
	Attribute string
	// Value is HCL, or "" if the user must choose one.
	Value string
	// Word is the value of a string, or that of the first entry of a map, without quotes. It identifies, for
	// example, the guest policy that is offered.
	Word string
	// From and To are its place in the text.
	From, To int
	// Instead says that the setting begins an alternative to those before it, like b in "a = 1 or b = 2".
	Instead bool
}

// Entry is an entry of a map.
type Entry struct{ Key, Value string }

type scalar interface{ string | bool | int | int64 }

// Set is `attribute = value`.
func Set[V scalar](attribute string, value V) Permission {
	word, _ := any(value).(string)
	return Assignment(attribute, hclLiteral(value), word)
}

// List is `attribute = [elements]`.
func List[V scalar](attribute string, elements ...V) Permission {
	return Assignment(attribute, "["+strings.Join(lists.Map(elements, hclLiteral), ", ")+"]", "")
}

// Map is `attribute = { key = value }`, with further entries after it.
func Map(attribute, key, value string, further ...Entry) Permission {
	entries := lists.Map(append([]Entry{{key, value}}, further...), func(e Entry) string {
		return hclLiteral(e.Key) + " = " + hclLiteral(e.Value)
	})
	return Assignment(attribute, "{ "+strings.Join(entries, ", ")+" }", value)
}

// Attribute names an attribute, and leaves its value to the user.
func Attribute(name string) Permission {
	return Permission{name, link{setting: Setting{Attribute: name, To: len(name)}}}
}

// AcceptFlag is the Attribute of a setting that accepts a problem. Its Word is the problem's name.
const AcceptFlag = "--accept"

// Accept is one --accept flag for each name.
func Accept(names ...string) Permission {
	return Join(" ", lists.Map(names, func(name string) Permission {
		text := AcceptFlag + " " + name
		return Permission{text, link{setting: Setting{Attribute: AcceptFlag, Value: hclLiteral(name), Word: name, To: len(text)}}}
	})...)
}

// Text returns advice without settings, even if the words look like an assignment.
func Text(words string) Permission { return Permission{text: words} }

// Assignment is `attribute = value` for a value that is already HCL. word becomes Setting.Word.
func Assignment(attribute, value, word string) Permission {
	text := attribute + " = " + value
	return Permission{text, link{setting: Setting{Attribute: attribute, Value: value, Word: word, To: len(text)}}}
}

func hclLiteral[V scalar](value V) string {
	text := fmt.Sprintf("%#v", value)
	return strings.ReplaceAll(strings.ReplaceAll(text, "${", "$${"), "%{", "%%{")
}

// Join puts a separator between those parts that are not empty. A separator that ends in "or" makes them alternatives.
func Join(separator string, parts ...Permission) (all Permission) {
	for _, part := range parts {
		if all.text != "" && part.text != "" {
			all.text += separator
		}
		for i, s := range part.Settings() {
			if i == 0 && all.last != nil {
				s.Instead = strings.HasSuffix(separator, " or ")
			}
			s.From += len(all.text)
			s.To += len(all.text)
			all.last = link{s, all.last}
		}
		all.text += part.text
	}
	return all
}

// After returns advice in which p comes after the words. Set("force", true).After("set ") reads "set force = true".
func (p Permission) After(words string) Permission { return Join("", Text(words), p) }

// Then returns advice in which the words follow p.
func (p Permission) Then(words string) Permission { return Join("", p, Text(words)) }

// Settings are in the order of the text.
func (p Permission) Settings() (all []Setting) {
	for l, ok := p.last.(link); ok; l, ok = l.earlier.(link) {
		all = append(all, l.setting)
	}
	slices.Reverse(all)
	return all
}

// Alternatives splits settings into groups, each of which is sufficient alone. They keep the order of the text,
// in which modules name the least disruptive one first.
func Alternatives(settings []Setting) (groups [][]Setting) {
	for i, s := range settings {
		if i == 0 || s.Instead {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], s)
	}
	return groups
}

// Remark is the words after the last setting.
func (p Permission) Remark() string {
	last, _ := p.last.(link)
	return strings.TrimLeft(p.text[last.setting.To:], ",:; ")
}

// IsZero reports whether there is no advice.
func (p Permission) IsZero() bool { return p.text == "" }

func (p Permission) String() string { return p.text }

// MarshalText stores only the text.
func (p Permission) MarshalText() ([]byte, error) { return []byte(p.text), nil }

// UnmarshalText gives advice that can be shown, and has no settings.
func (p *Permission) UnmarshalText(text []byte) error {
	*p = Text(string(text))
	return nil
}

// Tabulated is implemented by the data behind a table in a plan, if cells of that table contain fixes or overrides. The
// engine rewrites them like the advice of a refusal.
type Tabulated interface {
	// AdviceInTables returns the values of those cells.
	AdviceInTables() []Permission
}

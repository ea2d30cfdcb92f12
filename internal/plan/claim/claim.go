// Package claim detects tasks that contradict each other. A claim is a value that a task wants an object to have, even
// if nothing has to change. Modules make claims while they plan, and the engine compares the claims of all tasks. The
// package does not contact hosts.
//
// For example, one task claims module.ClaimGuest(t, 100).Set("state", "running"), and another claims the state "stopped". Each run
// would then start and stop the guest.
package claim

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
)

// Sheet collects the claims of one task for one host and item.
type Sheet struct {
	Claims       []Claim
	KeyedObjects []KeyedObject // objects with values that must be unique; see duplicates.go
}

// Imperative is implemented by the arguments of a task whose effect cannot be declared, such as a command. A runbook may set
// a value before such a task and change it again afterwards.
type Imperative interface{ Works() }

// Object is something that tasks manage.
type Object struct {
	// ID is the same in all modules: the path in the API, where there is one. Name is for messages.
	ID, Name string
	// Same, if set, reports whether two spellings of a value are equivalent. It suffices if the Same of either claim
	// returns true.
	Same func(field, a, b string) bool
	// Hidden keeps the values out of messages.
	Hidden bool
	// SingleTask means that two tasks of one module cannot manage the object in sequence. For example, two HA groups
	// would take a guest from each other in every run.
	SingleTask bool
	// In some cases the engine lets a later task override a value, as after an Imperative task. Fix, if set, forbids that for
	// this object, and tells the user what to do instead.
	Fix string
	// Advice only replaces the default text for a contradiction, and forbids nothing.
	Advice string

	sheet *Sheet // receives the claims; nil if nobody collects them
}

// Claim is the value that a task wants for a field. An empty Value means that the field must be unset.
type Claim struct {
	Object
	Field, Value string
	// Part, if set, names the part of the field that Value is for: a property, or a line of a file.
	Part           string
	isContradicted func(by Claim) bool // nil for a claim of a whole field
}

// Object returns an object whose claims the sheet collects. A nil sheet discards them.
func (s *Sheet) Object(id, name string) Object { return Object{ID: id, Name: name, sheet: s} }

const existenceField, absent = "ensure", "absent"

// Ensure claims that the object exists, unless the word is "absent". It reports whether it is to exist.
func (o Object) Ensure(word string) bool {
	if word != absent {
		word = "present"
	}
	o.Hidden = false // existence is no secret; o is a copy
	o.Set(existenceField, word)
	return word != absent
}

// Removes reports whether the claim is that its object does not exist.
func (c Claim) Removes() bool { return c.Field == existenceField && c.Value == absent }

func (o Object) add(c Claim) {
	c.Object = o
	if o.sheet != nil {
		o.sheet.Claims = append(o.sheet.Claims, c)
	}
}

// Set claims a field.
func (o Object) Set(field, value string) { o.add(Claim{Field: field, Value: value}) }

// SetAll claims fields, and that those in unset are not set.
func (o Object) SetAll(values map[string]string, unset ...string) {
	for field, value := range values {
		o.Set(field, value)
	}
	for _, field := range unset {
		o.Set(field, "")
	}
}

// Part claims a part of a field. isContradicted judges another claim of the field, or of a part of it.
func (o Object) Part(field, part, value string, isContradicted func(by Claim) bool) {
	o.add(Claim{Field: field, Part: part, Value: value, isContradicted: isContradicted})
}

// Property claims one property of a field, such as the bridge in net0 = "bridge=vmbr0,tag=5". parse splits a whole value
// into its properties, for the comparison with a task that claims the whole field.
func (o Object) Property(field, name, value string, parse func(string) map[string]string) {
	o.Part(field, name, value, func(other Claim) bool {
		if claimsWholeField := other.Part == ""; claimsWholeField {
			other.Value = parse(other.Value)[name]
		} else if other.Part != name {
			return false
		}
		return !o.same(other, value)
	})
}

// same reports whether the other claim wants this value, in a spelling that either task regards as equivalent.
func (o Object) same(other Claim, value string) bool {
	return other.Value == value || o.isEquivalent(other.Field, other.Value, value) || other.isEquivalent(other.Field, other.Value, value)
}

func (o Object) isEquivalent(field, a, b string) bool { return o.Same != nil && o.Same(field, a, b) }

func (c Claim) isPartial() bool { return c.isContradicted != nil }

// Contradicts reports whether two claims of one object cannot both hold.
func (c Claim) Contradicts(other Claim) bool {
	switch {
	case c.Field != other.Field:
		return false
	case !c.isPartial() && !other.isPartial():
		return !c.same(other, c.Value)
	}
	// Only its module knows how a part relates to the rest of the field, so a partial claim brings its own test.
	return (c.isPartial() && c.isContradicted(other)) || (other.isPartial() && other.isContradicted(c))
}

// longestShown is the length of the longest value that a message shows.
const longestShown = 60

// String is the claim for people: state = "stopped".
func (c Claim) String() string {
	what := c.Field
	if c.Part != "" {
		what += " (" + c.Part + ")"
	}
	tooLong := len(c.Value) > longestShown || strings.Contains(c.Value, "\n")
	mayBeSecret := strings.Contains(c.Value, "://") || secret.ByName(c.Field, c.Value) // a URL may hold a password
	switch {
	case c.Hidden || tooLong || mayBeSecret:
		return "its own " + what
	case c.Value == "":
		return "no " + what
	}
	return what + " = " + strconv.Quote(c.Value)
}

// Compare orders claims by object and field. Existence comes first.
func Compare(a, b Claim) int {
	rank := func(c Claim) string { return strings.TrimPrefix(c.Field, existenceField) } // turns "ensure" into "", which sorts first
	return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Part, b.Part))
}

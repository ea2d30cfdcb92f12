package permit

import (
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// A module.Refusal has two pieces of advice. Each is held both as text and as a Permission, which also knows the settings
// (task arguments) that the text names. These functions keep the two fields consistent:
//
//	                                text       Permission
//	removes the cause               Fix        Advice
//	continues despite the cause     Override   Permission

// Offer makes p the override of a refusal. A module.Listed is a Refusal that has been added to a list.
func Offer[R *module.Refusal | *module.Listed](refusal R, p Permission) {
	r := (*module.Refusal)(refusal)
	r.Override, r.Permission = p.text, p
	if p.IsZero() {
		r.Permission = nil
	}
}

// With makes p the override of r, and returns r.
func With(r *module.Refusal, p Permission) *module.Refusal {
	Offer(r, p)
	return r
}

// OverrideOf returns the override of a refusal. If the override was set or later replaced as plain text, ok is false and p
// holds only that text.
func OverrideOf(r *module.Refusal) (p Permission, ok bool) {
	if p, ok = r.Permission.(Permission); ok && p.text == r.Override {
		return p, true
	}
	return Text(r.Override), false
}

// WithFix makes p the fix of a refusal.
func WithFix(r *module.Refusal, p Permission) *module.Refusal {
	r.Fix, r.Advice = p.text, p
	return r
}

// FixOf returns the fix of a refusal. The fix keeps its settings if a caller has added words before or after it. A fix
// that was given as plain text, or was replaced, has no settings.
func FixOf(r *module.Refusal) Permission {
	p, _ := r.Advice.(Permission)
	before, after, found := strings.Cut(r.Fix, p.text)
	if !found {
		return Text(r.Fix)
	}
	return p.After(before).Then(after)
}

// Tabulated is implemented by the data behind a table in a plan, if cells of that table contain fixes or overrides. The
// engine rewrites them like the advice of a refusal.
type Tabulated interface {
	// AdviceInTables returns the values of those cells.
	AdviceInTables() []Permission
}

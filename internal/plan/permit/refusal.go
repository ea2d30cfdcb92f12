package permit

import (
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// A module.Refusal has two pieces of advice: a fix, which removes the cause, and an override, which continues despite
// it. Each is held twice: as text (Fix, Override), and as a Advice that also knows which task arguments the text
// names (Advice, Advice). These functions keep the two forms consistent.

// Offer makes p the override of a refusal.
func Offer[R *module.Refusal | *module.Listed](refusal R, p Advice) {
	r := (*module.Refusal)(refusal)
	r.Override, r.Permission = p.text, p
	if p.IsZero() {
		r.Permission = nil
	}
}

// With calls Offer and returns r.
func With(r *module.Refusal, p Advice) *module.Refusal {
	Offer(r, p)
	return r
}

// OverrideOf returns the override of a refusal. If the override was set or later replaced as plain text, ok is false and p
// holds only that text.
func OverrideOf(r *module.Refusal) (p Advice, ok bool) {
	if p, ok = r.Permission.(Advice); ok && p.text == r.Override {
		return p, true
	}
	return Text(r.Override), false
}

// WithFix makes p the fix of a refusal.
func WithFix(r *module.Refusal, p Advice) *module.Refusal {
	r.Fix, r.Advice = p.text, p
	return r
}

// FixOf returns the fix of a refusal. The fix keeps its settings if a caller has added words before or after it. A fix
// that was given as plain text, or was replaced, has no settings.
func FixOf(r *module.Refusal) Advice {
	p, _ := r.Advice.(Advice)
	before, after, found := strings.Cut(r.Fix, p.text)
	if !found {
		return Text(r.Fix)
	}
	return p.Prefixed(before).Then(after)
}

// Tabulated is the Data of a module.Showing whose tables repeat fixes and overrides.
type Tabulated interface {
	// AdviceInTables returns the values of those cells.
	AdviceInTables() []Advice
}

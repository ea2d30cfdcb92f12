package permit

import (
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// A module.Refusal can suggest a fix, which removes its cause ("set a lower mtu"), and an override, which continues despite
// the cause ("force = true"). Its fields Fix and Override are plain strings. These functions also attach the parsed form of
// each sentence, which marks the task arguments in it, so that pxrun can show them as flags.
//
// The parsed form has the type Permission, even for a fix. Refusal.Advice holds the parsed fix, and Refusal.Permission the
// parsed override.

// Offer sets the override of a refusal; an empty override removes it. Listed is the type that Refusals.Add gives a Refusal.
func Offer[R *module.Refusal | *module.Listed](refusal R, override Permission) {
	r := (*module.Refusal)(refusal)
	r.Override, r.Permission = override.text, override
	if override.IsZero() {
		r.Permission = nil
	}
}

// With sets the override of r, and returns r.
func With(r *module.Refusal, override Permission) *module.Refusal {
	Offer(r, override)
	return r
}

// OverrideOf returns the parsed override. If r.Override was assigned directly, the result has only that text.
func OverrideOf(r *module.Refusal) Permission {
	if parsed, ok := r.Permission.(Permission); ok && parsed.text == r.Override {
		return parsed
	}
	return Text(r.Override)
}

// WithFix sets the fix of r, and returns r.
func WithFix(r *module.Refusal, fix Permission) *module.Refusal {
	r.Fix, r.Advice = fix.text, fix
	return r
}

// FixOf returns the parsed fix, including words that were added later, as in r.Fix += ", then retry". If r.Fix was
// assigned a different sentence, the result has only that text.
func FixOf(r *module.Refusal) Permission {
	parsed, _ := r.Advice.(Permission)
	if prefix, suffix, found := strings.Cut(r.Fix, parsed.text); found {
		return Join("", Text(prefix), parsed, Text(suffix))
	}
	return Text(r.Fix)
}

// Tabulated is implemented by the data behind a table in a plan, if cells of that table contain fixes or overrides. The
// engine rewrites them like the advice of a refusal.
type Tabulated interface {
	// AdviceInTables returns the values of those cells.
	AdviceInTables() []Permission
}

package module

import (
	"strings"

	"github.com/pxrun/pxrun/internal/plan/permit"
)

// A Refusal can suggest a fix, which removes its cause ("set a lower mtu"), and an override, which continues despite
// the cause ("force = true"). Its fields Fix and Override are plain strings. These functions also attach the parsed form of
// each sentence, which marks the task arguments in it, so that pxrun can show them as flags.

// Offer sets the override of a refusal; an empty override removes it. Listed is the type that Refusals.Add gives a Refusal.
func Offer[R *Refusal | *Listed](refusal R, override permit.Permission) {
	r := (*Refusal)(refusal)
	r.Override, r.Permission = override.String(), override
}

// WithOverride sets the override of r, and returns r.
func WithOverride(r *Refusal, override permit.Permission) *Refusal {
	Offer(r, override)
	return r
}

// OverrideOf returns the parsed override. If r.Override was assigned directly, the result has only that text.
func OverrideOf(r *Refusal) permit.Permission {
	if r.Permission.String() == r.Override {
		return r.Permission
	}
	return permit.Text(r.Override)
}

// WithFix sets the fix of r, and returns r.
func WithFix(r *Refusal, fix permit.Permission) *Refusal {
	r.Fix, r.Advice = fix.String(), fix
	return r
}

// FixOf returns the parsed fix, including words that were added later, as in r.Fix += ", then retry". If r.Fix was
// assigned a different sentence, the result has only that text.
func FixOf(r *Refusal) permit.Permission {
	if prefix, suffix, found := strings.Cut(r.Fix, r.Advice.String()); found {
		return permit.Join("", permit.Text(prefix), r.Advice, permit.Text(suffix))
	}
	return permit.Text(r.Fix)
}

// Diagnosis explains why a check refuses. A check that has more to report embeds it in a type of its own.
type Diagnosis struct {
	// Saw is what the check saw, and Want is what must hold. Look is the command that shows the cause, and Fix removes it.
	Saw, Want, Look, Fix string
	// Advice is Fix in structured form, if Fix names arguments of the task, as in "set a lower mtu".
	Advice permit.Permission
	// Override has the arguments, if any, that let the task continue although the cause remains, such as force = true.
	Override permit.Permission
	// The module that made the check reads the next two fields itself; Refusal ignores them.
	//
	// Allow is the word, if any, that the user can add to the task's list `allow` to continue.
	Allow string
	// Missing names the object whose absence is the cause, if an earlier task may create that object.
	Missing string
}

// Refusal returns the error with which a task reports the diagnosis. gate names the action that is refused.
func (d Diagnosis) Refusal(host, gate string) *Refusal {
	return WithOverride(&Refusal{Host: host, Gate: gate, Saw: d.Saw, Want: d.Want, Look: d.Look, Fix: d.Fix, Advice: d.Advice}, d.Override)
}

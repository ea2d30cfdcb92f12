package checks

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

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
func (d Diagnosis) Refusal(host, gate string) *module.Refusal {
	r := &module.Refusal{Host: host, Gate: gate, Saw: d.Saw, Want: d.Want, Look: d.Look, Fix: d.Fix}
	if !d.Advice.IsZero() {
		r.Advice = d.Advice
	}
	return permit.With(r, d.Override)
}

package applied

import (
	"cmp"
	"fmt"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
)

// NotInEffect is the code of the findings about edits that an existing object does not have.
const NotInEffect = "edited_after_creation"

// Review reports each edited argument as not in effect. It returns the record with the baselines that it lacks: an
// unknown argument is assumed to be unedited. host is "" for an object of the whole cluster.
func (r Record) Review(t module.Target, subject, host string, args ...Argument) Record {
	for _, a := range args {
		switch state := r.Compare(a); {
		case state == Same:
		case state == Unknown || a.InEffect:
			r = r.With(a)
		default:
			t.Output().Found(r.notInEffect(subject, host, a))
		}
	}
	return r
}

func (r Record) notInEffect(subject, host string, a Argument) finding.Finding {
	text := fmt.Sprintf("%s = %s of %s is not in effect, because it applies only at creation (it was %s)",
		a.Name, a.Value, subject, cmp.Or(r.values[a.Name], "not set"))
	if a.Secret {
		text = fmt.Sprintf("the new %s of %s is not in effect, because it applies only at creation", a.Name, subject)
	}
	return finding.Finding{
		Subject: a.Name + " of " + subject, Host: host, State: finding.Overruled, Code: NotInEffect,
		Text: text, Fix: a.Fix + ". " + r.HowToAccept(a.Name),
	}
}

// HowToAccept gives the command after which the declared value of an argument counts as applied.
func (r Record) HowToAccept(name string) string {
	return "To accept the difference, run on a node: echo " + shellescape.Quote(name) + " >>" + shellescape.Quote(r.Path())
}

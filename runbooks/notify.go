package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// Notify tells somebody about runs.
type Notify struct {
	Name string
	// URL is where to, as shoutrrr writes it. Secret, since most services put a token into it.
	URL secret.String
	// On are the moments of runs that are told: see event.Moments.
	On    []string
	Range diag.Range
}

var notifySchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "url", Required: true}, {Name: "on"}}}

func (l *loader) loadNotifies() {
	l.optional = l.opts.notifyIsOptional()
	defer func() { l.optional = false }()
	for _, name := range l.decls.notifies.order {
		b := l.decls.notifies.byName[name]
		content, diags := contentOf(b, notifySchema)
		l.report(diags)
		n := Notify{Name: name, On: []string{"failed", "refused", "unreachable", event.MomentPaused, event.MomentLeftover}, Range: b.DefRange}
		a := l.attributes(content, scope{})
		a.secretText("url", &n.URL)
		if at, ok := a.texts("on", &n.On); ok {
			for _, word := range n.On {
				if !slices.Contains(event.Moments(), word) {
					l.report(diag.Error(diag.InvalidValue, fmt.Sprintf("The argument \"on\" accepts the events %s, not %q.%s",
						either(event.Moments()), word, diag.DidYouMean(word, event.Moments())), at))
				}
			}
		}
		l.notifies = append(l.notifies, n)
	}
}

// takesQuestions reports whether the block receives approval requests if no other block does.
func (n Notify) takesQuestions() bool {
	return slices.Contains(n.On, event.MomentPaused) || slices.Contains(n.On, string(event.Failed))
}

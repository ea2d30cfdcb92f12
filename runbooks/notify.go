package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// Notify is a notify block: a destination for notifications about runs.
type Notify struct {
	Name string
	// URL is the destination, in the format of the shoutrrr library. It is secret, because it usually contains a token.
	URL secret.String
	// Unreadable says why the secret of the URL could not be read. The URL is then empty.
	Unreadable string
	// On lists the events that cause a notification: see event.Moments.
	On    []string
	Range diag.Range
}

var notifySchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "url", Required: true}, {Name: "on"}}}

// loadNotifies reads the notify blocks. A URL usually comes from a secret, which this machine may be unable to read.
// Such problems are collected instead of reported at once, because one usable destination is enough.
func (l *loader) loadNotifies() {
	l.optional = l.opts.notifyIsOptional() // while this is set, a missing secret is not an error
	defer func() { l.optional = false }()
	var unread diag.List
	for _, name := range l.decls.notifies.order {
		b := l.decls.notifies.byName[name]
		content, diags := contentOf(b, notifySchema)
		l.report(diags)
		n := Notify{Name: name, On: []string{"failed", "refused", "unreachable", event.MomentPaused, event.MomentLeftover}, Range: b.DefRange}
		a := l.attributes(content, scope{})
		problems := l.readMessageURL(a, "url", &n.URL)
		unread = append(unread, problems...)
		if n.URL.Empty() {
			n.Unreadable = l.describeUnread(b.Body, problems)
		}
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
	if !l.optional && !l.isRecovery() {
		l.reportUnreadNotifies(unread)
	}
}

// readMessageURL reads the URL of a notify block or a monitor. It returns the problems of the secrets that it was the
// first to use, and does not report them.
func (l *loader) readMessageURL(a attributes, name string, into *secret.String) (problems diag.List) {
	// With forMessages set, the problem of a secret goes to l.unread. That map is copied on write, so before stays as it is.
	before := l.unread
	l.forMessages = true
	a.secretText(name, into)
	l.forMessages = false
	for _, key := range slices.Sorted(maps.Keys(l.unread)) {
		if before[key] == nil {
			problems = append(problems, l.unread[key]...)
		}
	}
	return problems
}

// describeUnread explains why a block's secrets could not be read, including secrets that an earlier block tried first.
func (l *loader) describeUnread(body hcl.Body, problems diag.List) string {
	for name := range l.secretsIn(body) {
		problems = append(problems, l.unread[name]...)
	}
	var causes []string
	for _, p := range problems {
		causes = lists.AppendNew(causes, p.Detail)
	}
	return strings.TrimSuffix(strings.Join(causes, " "), ".")
}

// reportUnreadNotifies reports unreadable URLs: as errors if no notify block is usable, and otherwise as warnings.
func (l *loader) reportUnreadNotifies(problems diag.List) {
	if !slices.ContainsFunc(l.notifies, func(n Notify) bool { return !n.URL.Empty() }) {
		l.report(problems)
		return
	}
	for _, n := range l.notifies {
		if n.Unreadable != "" {
			l.report(diag.Warning("Secret not read", fmt.Sprintf("%s. This machine cannot send to notify %q.", n.Unreadable, n.Name), n.Range))
		}
	}
}

// receivesApprovalRequests reports whether the block receives approval requests if no other block does.
func (n Notify) receivesApprovalRequests() bool {
	return slices.Contains(n.On, event.MomentPaused) || slices.Contains(n.On, string(event.Failed))
}

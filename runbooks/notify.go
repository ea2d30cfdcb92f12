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
	"github.com/zclconf/go-cty/cty"
)

// This file loads the notify blocks. Their URLs usually come from secrets, and a machine may be able to read the secret
// for mail, but not the one for chat. One usable destination is enough, so the problems of these secrets are held back
// until all blocks are read. They are errors only if no block is usable.

// proxmoxURL selects the notification targets of Proxmox VE. It is the only URL that needs no secret.
const proxmoxURL = "proxmox://"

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

// receivesApprovalRequests reports whether the block gets the approval requests of a schedule that names no recipient.
func (n Notify) receivesApprovalRequests() bool {
	return slices.Contains(n.On, event.MomentPaused) || slices.Contains(n.On, string(event.Failed))
}

var notifySchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "url", Required: true}, {Name: "on"}}}

// loadNotifies reads all notify blocks. Unreadable URLs are not reported to commands that can do without notifications:
// those that run no runbook, urgent runs, and the recovery of a cluster.
func (l *loader) loadNotifies() {
	l.optional = l.opts.notifyIsOptional() // while this is set, a missing secret is not an error
	defer func() { l.optional = false }()
	var heldBack diag.List
	for _, name := range l.decls.notifies.order {
		n, secretProblems := l.readNotifyBlock(name)
		l.notifies = append(l.notifies, n)
		heldBack = append(heldBack, secretProblems...)
	}
	if !l.optional && !l.isRecovery() {
		l.reportUnreadNotifies(heldBack)
	}
}

// readNotifyBlock reads one block. It returns the problems of the URL's secrets, and reports all others.
func (l *loader) readNotifyBlock(name string) (n Notify, secretProblems diag.List) {
	b := l.decls.notifies.byName[name]
	content, diags := contentOf(b, notifySchema)
	l.report(diags)
	defaultEvents := []string{"failed", "refused", "unreachable", event.MomentPaused, event.MomentLeftover}
	n = Notify{Name: name, On: defaultEvents, Range: b.DefRange}
	a := l.attributes(content, scope{})
	if url, given := content.Attributes["url"]; given && namesProxmox(url) {
		n.URL = secret.New(proxmoxURL)
	} else {
		secretProblems = l.readMessageURL(a, "url", &n.URL)
	}
	if n.URL.Empty() {
		n.Unreadable = l.describeUnread(b.Body, secretProblems)
	}
	if at, ok := a.texts("on", &n.On); ok {
		l.checkNotifyEvents(n.On, at)
	}
	return n, secretProblems
}

// namesProxmox reports whether an attribute is the literal proxmoxURL.
func namesProxmox(url *hcl.Attribute) bool {
	literal, _ := url.Expr.Value(nil) // any other expression gives an unknown value
	return literal.RawEquals(cty.StringVal(proxmoxURL))
}

func (l *loader) checkNotifyEvents(names []string, at hcl.Range) {
	for _, name := range names {
		if !slices.Contains(event.Moments(), name) {
			l.report(diag.Error(diag.InvalidValue, fmt.Sprintf("The argument \"on\" accepts the events %s, not %q.%s",
				either(event.Moments()), name, diag.DidYouMean(name, event.Moments())), at))
		}
	}
}

// readMessageURL reads the URL of a notify block, or of a schedule's ping, and returns the new problems of secrets.
//
// While l.forMessages is set, the loader does not report a secret's problems, but stores them in the map l.unread. That map
// is copied on write, so a comparison with the earlier map shows what is new.
func (l *loader) readMessageURL(a attributes, attribute string, into *secret.String) (problems diag.List) {
	unreadBefore := l.unread
	l.forMessages = true
	a.secretText(attribute, into)
	l.forMessages = false
	for _, secretName := range slices.Sorted(maps.Keys(l.unread)) {
		if unreadBefore[secretName] == nil {
			problems = append(problems, l.unread[secretName]...)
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

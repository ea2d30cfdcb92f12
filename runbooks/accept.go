package runbooks

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/zclconf/go-cty/cty"
)

var acceptSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
	{Name: "reason", Required: true}, {Name: "until"}, {Name: "cluster"}, {Name: "intermittent"},
}}

// loadAcceptances reads the accept blocks. Each lets runs continue despite one named problem.
func (l *loader) loadAcceptances() {
	for _, b := range l.decls.accepts {
		a := l.loadAcceptance(b)
		same := func(other checks.Acceptance) bool { return other.Name == a.Name && other.Cluster == a.Cluster }
		if first, found := lists.Find(l.accepted, same); found { // only a warning: the new block may renew an expired one
			detail := fmt.Sprintf("%q is also accepted at %s. Remove one of the two blocks.", a.Name, first.Place)
			l.report(diag.Warning("Problem accepted twice", detail, b.LabelRanges[0]))
		}
		l.checkAcceptedNode(a, b.LabelRanges[0])
		l.checkAcceptedGuest(a.Name, b.LabelRanges[0])
		l.accepted = append(l.accepted, a)
	}
}

// checkAcceptedNode warns if the accepted problem's name contains a node that is not in the site.
func (l *loader) checkAcceptedNode(a checks.Acceptance, at hcl.Range) {
	node := checks.NodeOf(a.Name)
	if node == "" || l.site == nil {
		return
	}
	var known []string
	for _, h := range l.site.Hosts {
		if a.Cluster == "" || h.Cluster == a.Cluster {
			known = append(known, h.Name)
		}
	}
	owner := "The site"
	if a.Cluster != "" {
		owner = fmt.Sprintf("The cluster %q", a.Cluster)
	}
	if !slices.Contains(known, node) {
		l.report(diag.Warning(diag.Unknown("node"), fmt.Sprintf("%s has no node %q.%s", owner, node, suggestion(node, known)), at))
	}
}

func (l *loader) loadAcceptance(b *hcl.Block) checks.Acceptance {
	accepted := checks.Acceptance{Name: b.Labels[0], Place: place(b.DefRange)}
	if err := checks.Validate(accepted.Name); err != nil {
		l.report(diag.Error("Invalid problem name", sentence(err.Error()), b.LabelRanges[0]))
	}
	content, diags := contentOf(b, acceptSchema)
	l.report(diags)
	a := l.attributes(content, scope{})
	at, isText := a.text("reason", &accepted.Reason)
	if (isText && strings.TrimSpace(accepted.Reason) == "") || a.isNull("reason") {
		l.report(diag.Error(diag.InvalidValue, "The argument \"reason\" must explain why the problem is accepted.", at))
	}
	if at, ok := a.text("until", &accepted.Until); ok {
		if _, err := time.Parse(time.DateOnly, accepted.Until); err != nil {
			detail := fmt.Sprintf(`The argument "until" must be a date such as "2027-02-01", not %q.`, accepted.Until)
			if value, _, _ := a.value("until"); value.Type() == cty.Number {
				detail = `Put the date in quotes, as in until = "2027-02-01". Without quotes, HCL subtracts the numbers.`
			}
			l.report(diag.Error(diag.InvalidValue, detail, at))
		}
	}
	a.flag("intermittent", &accepted.Intermittent)
	if attr := content.Attributes["cluster"]; attr != nil {
		accepted.Cluster = l.nameReference(attr.Expr, "cluster", l.decls.clusters.order, "Specify the cluster with cluster = cluster.NAME.")
	}
	return accepted
}

// isNull reports whether an argument is present and null.
func (a attributes) isNull(name string) bool {
	attr, given := a.from[name]
	return given && a.eval(attr.Expr).IsNull()
}

// checkAcceptedGuest warns of a name such as "locked:101". Its form is "locked:GUEST", where GUEST must be "vm101" or "ct101".
func (l *loader) checkAcceptedGuest(name string, at hcl.Range) {
	parts := strings.Split(name, ":")
	for _, form := range checks.EntryFor(name).Forms {
		i := slices.Index(strings.Split(form, ":"), "GUEST")
		if i < 0 || i >= len(parts) {
			continue
		}
		if _, err := strconv.Atoi(parts[i]); err == nil {
			before, after := strings.Join(parts[:i], ":"), strings.Join(parts[i:], ":")
			detail := fmt.Sprintf("%q matches no problem. Did you mean %q or %q?", name, before+":vm"+after, before+":ct"+after)
			l.report(diag.Warning("Guest without its type", detail, at))
			return
		}
	}
}

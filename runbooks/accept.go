package runbooks

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

var acceptSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
	{Name: "reason", Required: true}, {Name: "until"}, {Name: "cluster"}, {Name: "intermittent"},
}}

func (l *loader) loadAcceptances() {
	for _, b := range l.decls.accepts {
		a := l.loadAcceptance(b)
		same := func(other checks.Acceptance) bool { return other.Name == a.Name && other.Cluster == a.Cluster }
		if first, found := lists.Find(l.accepted, same); found { // no error: a pasted remedy may renew one that has expired
			detail := fmt.Sprintf("%q is also accepted at %s. Remove one of the two blocks.", a.Name, first.Place)
			l.report(diag.Warning("Problem accepted twice", detail, b.LabelRanges[0]))
		}
		l.checkAcceptedNode(a, b.LabelRanges[0])
		l.accepted = append(l.accepted, a)
	}
}

// checkAcceptedNode warns of a name whose node the site lacks.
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
	if at, ok := a.text("reason", &accepted.Reason); ok && strings.TrimSpace(accepted.Reason) == "" {
		l.report(diag.Error(diag.InvalidValue, "The argument \"reason\" must explain why the problem is accepted.", at))
	}
	if at, ok := a.text("until", &accepted.Until); ok {
		if _, err := time.Parse(time.DateOnly, accepted.Until); err != nil {
			l.report(diag.Error(diag.InvalidValue, fmt.Sprintf(`The argument "until" must be a date such as "2027-02-01", not %q.`, accepted.Until), at))
		}
	}
	a.flag("intermittent", &accepted.Intermittent)
	if attr := content.Attributes["cluster"]; attr != nil {
		accepted.Cluster = l.nameReference(attr.Expr, "cluster", l.decls.clusters.order, "Specify the cluster with cluster = cluster.NAME.")
	}
	return accepted
}

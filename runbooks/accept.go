package runbooks

import (
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

var acceptSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "reason", Required: true}, {Name: "until"}, {Name: "cluster"}}}

func (l *loader) loadAcceptances() {
	for _, b := range l.decls.accepts {
		l.accepted = append(l.accepted, l.loadAcceptance(b))
	}
}

func (l *loader) loadAcceptance(b *hcl.Block) checks.Acceptance {
	accepted := checks.Acceptance{Name: b.Labels[0], Place: place(b.DefRange)}
	if err := checks.Validate(accepted.Name); err != nil {
		l.report(diag.Error("Invalid problem name", err.Error(), b.LabelRanges[0]))
	}
	content, diags := contentOf(b, acceptSchema)
	l.report(diags)
	a := l.attributes(content, scope{})
	if at, ok := a.text("reason", &accepted.Reason); ok && strings.TrimSpace(accepted.Reason) == "" {
		l.report(diag.Error(diag.InvalidValue, "reason must say why the problem is accepted.", at))
	}
	if at, ok := a.text("until", &accepted.Until); ok {
		if _, err := time.Parse(time.DateOnly, accepted.Until); err != nil {
			l.report(diag.Error(diag.InvalidValue, fmt.Sprintf(`until takes a date such as "2027-02-01", not %q.`, accepted.Until), at))
		}
	}
	if attr := content.Attributes["cluster"]; attr != nil {
		accepted.Cluster = l.nameReference(attr.Expr, "cluster", l.decls.clusters.order, "Name the cluster with cluster = cluster.NAME.")
	}
	return accepted
}

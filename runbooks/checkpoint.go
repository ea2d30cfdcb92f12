package runbooks

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/diag"
)

// applyRunbook is the task that applies a runbook of the site, chosen by its attribute name, after an engine.Checkpoint.
const applyRunbook = "apply_runbook"

// applies reports whether a block is that task. A site's own module or runbook of the same name comes first in its files.
func (bu *builder) applies(b *hcl.Block) bool {
	return b.Type == "task" && b.Labels[0] == applyRunbook && (!bu.l.shadows(applyRunbook) || bu.l.isBuiltIn(b.DefRange.Filename))
}

func (bu *builder) applied(b *hcl.Block, p position) ([]engine.Step, map[string]taskInfo) {
	l := bu.l
	content, diags := contentOf(b, &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "name", Required: true}}})
	l.report(diags)
	var name string
	bu.attributes(content).text("name", &name)
	called, found := l.decls.runbooks.get(name)
	if !found {
		if bu.env.base.Variables["arg"].IsWhollyKnown() && !diags.HasErrors() { // else nobody runs it now
			l.report(diag.Error("Unknown runbook", fmt.Sprintf("The site has no runbook %q. Name the one that sets the cluster up; it has: %s.",
				name, cmp.Or(strings.Join(l.decls.runbooks.order, ", "), "none")), content.Attributes["name"].Expr.Range()))
		}
		return nil, nil
	}
	own, _, _ := called.Body.PartialContent(runbookSchema)
	l.askForSecrets(called.Body)
	caller := *bu
	caller.hosts = own.Attributes["hosts"]
	call := &hcl.Block{Type: b.Type, Labels: []string{name, b.Labels[1]}, Body: hcl.EmptyBody(), DefRange: b.DefRange, LabelRanges: b.LabelRanges}
	steps, made := caller.expand(called, call, p)
	bu.checks = caller.checks
	return append([]engine.Step{&engine.Checkpoint{Name: fmt.Sprintf("the runbook %q", name)}}, steps...), made
}

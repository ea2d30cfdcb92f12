package runbooks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// applyRunbook is a special task type that runs the site's runbook given in `name`, after an engine.Checkpoint at which
// the user approves a new plan. A recovery sets `part` to run only one of partNames; the checkpoint then follows the
// first part. With `part` or `on_failure`, the run continues after failed tasks.
const applyRunbook = "apply_runbook"

// isApplyRunbook reports whether a block is an apply_runbook task. In the site's files, the site's own module or
// runbook of that name takes precedence.
func (bu *builder) isApplyRunbook(b *hcl.Block) bool {
	return b.Type == "task" && b.Labels[0] == applyRunbook && (!bu.l.shadows(applyRunbook) || bu.l.isBuiltIn(b.DefRange.Filename) || bu.l.refersOutsideLibrary(b))
}

func (bu *builder) buildApplyRunbook(b *hcl.Block, p position) ([]engine.Step, map[string]taskInfo) {
	l := bu.l
	content, diags := contentOf(b, &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
		{Name: "name", Required: true}, {Name: "part"}, {Name: "on_failure"},
	}})
	l.report(diags)
	var name, part, onFailure string
	bu.attributes(content).oneOf("on_failure", &onFailure, string(engine.KeepGoing))
	bu.attributes(content).text("name", &name)
	bu.attributes(content).text("part", &part)
	switch i := slices.Index(partNames, part); {
	case i < 0 && part != "":
		l.report(diag.Error(diag.Unknown("part"), "The parts are "+strings.Join(partNames, ", ")+".",
			content.Attributes["part"].Expr.Range()))
		return nil, nil
	case i > 0: // the task for the first part has built the steps of all parts
		return bu.parts[traits.BeforeRestore+traits.Part(i)], map[string]taskInfo{b.Labels[1]: {any: true}}
	}
	if lib := l.libraries.byFile[b.DefRange.Filename]; lib != nil {
		name = lib.Name + "." + name
	}
	called, found := l.decls.runbooks.get(name)
	if !found {
		isCalled := bu.env.base.Variables["arg"].IsWhollyKnown() || (name != "" && len(bu.env.bindings["arg"]) > 0)
		if isCalled && !diags.HasErrors() { // otherwise the calling runbook is only being validated
			l.report(diag.Error(diag.Unknown("runbook"),
				fmt.Sprintf("The site has no runbook %q. Specify the runbook that sets up the cluster. Available: %s.",
					name, cmp.Or(strings.Join(l.decls.runbooks.order, ", "), "none")), content.Attributes["name"].Expr.Range()))
		}
		return nil, nil
	}
	if where := p.insideCall(b).calledIn.describe(); where != "" {
		l.report(diag.Error("Step not allowed in this block", where+" apply_runbook needs a separate approval, so it cannot run there.", b.DefRange))
		return nil, nil
	}
	own, _, _ := called.Body.PartialContent(runbookSchema)
	l.askForSecrets(called.Body)
	caller := *bu
	caller.hosts, caller.hostsOwner = own.Attributes["hosts"], nil
	call := &hcl.Block{Type: b.Type, Labels: []string{name, b.Labels[1]}, Body: hcl.EmptyBody(), DefRange: b.DefRange, LabelRanges: b.LabelRanges}
	steps, made := caller.expand(called, call, p)
	bu.checks = caller.checks
	if part != "" || onFailure != "" {
		l.keepGoing(steps)
	}
	if part != "" {
		delete(bu.env.tasks, b.Labels[1]) // its tasks run later
		bu.parts = l.splitIntoRecoveryParts(steps)
		return append(bu.parts[traits.BeforeRestore], &engine.Checkpoint{Name: "the recovery of the guests"}), made
	}
	return append([]engine.Step{&engine.Checkpoint{Name: fmt.Sprintf("the runbook %q", name)}}, steps...), made
}

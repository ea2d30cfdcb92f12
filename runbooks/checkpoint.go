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

// Some built-in runbooks, such as the recovery of a lost cluster, also run the site's own setup runbook:
//
//	task "apply_runbook" "site" { name = "setup" }
//
// apply_runbook is not a module. The builder replaces the task with an engine.Checkpoint, at which the user approves a
// new plan, followed by the steps of the named runbook.
//
// A recovery applies the runbook in three parts: before the guests are restored, before they start, and afterwards. It has
// one task for each `part`, and the checkpoint follows the first. With `part` or `on_failure`, the run continues after
// failed tasks.

// applyRunbook is the first label of such a task.
const applyRunbook = "apply_runbook"

// isApplyRunbook reports whether a block is an apply_runbook task. In the site's files, the site's own module or
// runbook of that name takes precedence. In a library's files, only the library's own does.
func (bu *builder) isApplyRunbook(b *hcl.Block) bool {
	if b.Type != "task" || b.Labels[0] != applyRunbook {
		return false
	}
	return !bu.l.shadows(applyRunbook) || bu.l.isBuiltIn(b.DefRange.Filename) || bu.l.refersOutsideLibrary(b)
}

// buildApplyRunbook returns the steps that replace the task b, and the tasks that later steps can refer to.
func (bu *builder) buildApplyRunbook(b *hcl.Block, pos position) ([]engine.Step, map[string]taskInfo) {
	l := bu.l
	content, diags := contentOf(b, &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
		{Name: "name", Required: true}, {Name: "part"}, {Name: "on_failure"},
	}})
	l.report(diags)
	var name, part, onFailure string
	bu.attributes(content).oneOf("on_failure", &onFailure, string(engine.KeepGoing))
	bu.attributes(content).text("name", &name)
	bu.attributes(content).text("part", &part)
	switch partIndex := slices.Index(partNames, part); {
	case partIndex < 0 && part != "":
		l.report(diag.Error(diag.Unknown("part"), "The parts are "+strings.Join(partNames, ", ")+".",
			content.Attributes["part"].Expr.Range()))
		return nil, nil
	case partIndex > 0: // the task for the first part has built the steps of all parts
		laterPart := traits.BeforeRestore + traits.Part(partIndex) // partNames is in the order of the constants
		unknownOutputs := taskInfo{any: true}
		return bu.parts[laterPart], map[string]taskInfo{b.Labels[1]: unknownOutputs}
	}
	if lib := l.libraries.byFile[b.DefRange.Filename]; lib != nil { // a library names one of its own runbooks
		name = lib.Name + "." + name
	}
	called, found := l.decls.runbooks.get(name)
	if !found {
		if bu.isFinalRunbookName(name) && !diags.HasErrors() {
			l.report(diag.Error(diag.Unknown("runbook"),
				fmt.Sprintf("The site has no runbook %q. Specify the runbook that sets up the cluster. Available: %s.",
					name, cmp.Or(strings.Join(l.decls.runbooks.order, ", "), "none")), content.Attributes["name"].Expr.Range()))
		}
		return nil, nil
	}
	// The run cannot pause for an approval inside a rolling block, a parallel block or a loop over results.
	if where := pos.insideCall(b).calledIn.describe(); where != "" {
		l.report(diag.Error("Step not allowed in this block", where+" apply_runbook needs a separate approval, so it cannot run there.", b.DefRange))
		return nil, nil
	}
	steps, tasks := bu.expandOnOwnHosts(name, called, b, pos)
	if part != "" || onFailure != "" {
		l.keepGoing(steps)
	}
	if part != "" {
		delete(bu.env.tasks, b.Labels[1]) // task.NAME has no result yet, because some of its tasks run in later parts
		bu.parts = l.splitIntoRecoveryParts(steps)
		return append(bu.parts[traits.BeforeRestore], &engine.Checkpoint{Name: "the recovery of the guests"}), tasks
	}
	return append([]engine.Step{&engine.Checkpoint{Name: fmt.Sprintf("the runbook %q", name)}}, steps...), tasks
}

// isFinalRunbookName reports whether a run would use this name. If the runbook is only validated, `name = arg.setup` has no
// value. A real call can have unknown arguments too, those that depend on the host, but then a name that has a value is
// final.
func (bu *builder) isFinalRunbookName(name string) bool {
	hasLateArguments := len(bu.env.bindings["arg"]) > 0
	return bu.env.base.Variables["arg"].IsWhollyKnown() || (name != "" && hasLateArguments)
}

// expandOnOwnHosts builds the named runbook as if task called it without arguments, and without restricting its hosts.
func (bu *builder) expandOnOwnHosts(name string, called, task *hcl.Block, pos position) ([]engine.Step, map[string]taskInfo) {
	content, _, _ := called.Body.PartialContent(runbookSchema)
	bu.l.askForSecrets(called.Body)
	caller := *bu
	caller.hosts = content.Attributes["hosts"]
	caller.hostsOwner = nil // the attribute counts as not inherited
	call := &hcl.Block{Type: task.Type, Labels: []string{name, task.Labels[1]}, Body: hcl.EmptyBody(), DefRange: task.DefRange, LabelRanges: task.LabelRanges}
	steps, tasks := caller.expand(called, call, pos)
	bu.checks = caller.checks // keep the validations that the copy has deferred
	return steps, tasks
}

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

// Some built-in runbooks, such as the replacement of a node, also run the site's own setup runbook:
//
//	task "apply_runbook" "site" { name = "setup" }
//
// apply_runbook is not a module. The builder replaces the task with an engine.Checkpoint, at which the user approves a
// new plan, followed by the steps of the named runbook.
//
// The recovery of a lost cluster has three such tasks, each of which gets one part of the steps:
//
//	part = "frame"    the steps before the guests are restored, and then the checkpoint
//	part = "guests"   the steps before the guests start
//	part = "rest"     the remaining steps
//
// The first task builds all steps, and leaves them in builder.parts for the other two.

// applyRunbook is the first label of such a task.
const applyRunbook = "apply_runbook"

// isApplyRunbook reports whether a block is an apply_runbook task.
func (bu *builder) isApplyRunbook(b *hcl.Block) bool {
	if b.Type != "task" || b.Labels[0] != applyRunbook {
		return false
	}
	if !bu.l.shadows(applyRunbook) {
		return true
	}
	// The site has its own module or runbook named apply_runbook. That takes precedence, except in built-in files and libraries.
	return bu.l.isBuiltIn(b.DefRange.Filename) || bu.l.refersOutsideLibrary(b)
}

// applyRunbookTask is a parsed apply_runbook task. An attribute that is unset or not yet known is "".
type applyRunbookTask struct {
	name, part, onFailure string

	block      *hcl.Block
	attributes hcl.Attributes
	malformed  bool // a missing or unexpected attribute has been reported
}

// buildApplyRunbook returns the steps that replace the task b, and the tasks that later steps can refer to.
func (bu *builder) buildApplyRunbook(b *hcl.Block, pos position) ([]engine.Step, map[string]taskInfo) {
	task := bu.parseApplyRunbook(b)
	switch partIndex := slices.Index(partNames, task.part); {
	case task.part == "" || partIndex == 0:
		return bu.buildAppliedSteps(task, pos)
	case partIndex > 0:
		laterPart := traits.BeforeRestore + traits.Part(partIndex) // partNames is in the order of the constants
		unknownOutputs := taskInfo{any: true}
		return bu.parts[laterPart], map[string]taskInfo{b.Labels[1]: unknownOutputs}
	default:
		bu.l.report(diag.Error(diag.Unknown("part"), "The parts are "+strings.Join(partNames, ", ")+".",
			task.attributes["part"].Expr.Range()))
		return nil, nil
	}
}

func (bu *builder) parseApplyRunbook(b *hcl.Block) applyRunbookTask {
	content, diags := contentOf(b, &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
		{Name: "name", Required: true}, {Name: "part"}, {Name: "on_failure"},
	}})
	bu.l.report(diags)
	task := applyRunbookTask{block: b, attributes: content.Attributes, malformed: diags.HasErrors()}
	read := bu.attributes(content)
	read.oneOf("on_failure", &task.onFailure, string(engine.KeepGoing))
	read.text("name", &task.name)
	read.text("part", &task.part)
	if lib := bu.l.libraries.byFile[b.DefRange.Filename]; lib != nil { // a library names one of its own runbooks
		task.name = lib.Name + "." + task.name
	}
	return task
}

// buildAppliedSteps builds the named runbook. It returns the checkpoint with all steps, or with those of the first part.
func (bu *builder) buildAppliedSteps(task applyRunbookTask, pos position) ([]engine.Step, map[string]taskInfo) {
	l, b := bu.l, task.block
	called, found := l.decls.runbooks.get(task.name)
	if !found {
		bu.reportUnknownAppliedRunbook(task)
		return nil, nil
	}
	// The run cannot pause for an approval inside a rolling block, a parallel block or a loop over results.
	if where := pos.insideCall(b).calledIn.describe(); where != "" {
		l.report(diag.Error("Step not allowed in this block", where+" apply_runbook needs a separate approval, so it cannot run there.", b.DefRange))
		return nil, nil
	}
	steps, tasks := bu.expandOnOwnHosts(task.name, called, b, pos)
	if task.part != "" || task.onFailure != "" {
		l.keepGoing(steps) // the run continues after failed tasks
	}
	if task.part == "" {
		return append([]engine.Step{&engine.Checkpoint{Name: fmt.Sprintf("the runbook %q", task.name)}}, steps...), tasks
	}
	delete(bu.env.tasks, b.Labels[1]) // task.NAME has no result yet, because some of its tasks run in later parts
	bu.parts = l.splitIntoRecoveryParts(steps)
	return append(bu.parts[traits.BeforeRestore], &engine.Checkpoint{Name: "the recovery of the guests"}), tasks
}

func (bu *builder) reportUnknownAppliedRunbook(task applyRunbookTask) {
	if !bu.isFinalRunbookName(task.name) || task.malformed {
		return
	}
	available := cmp.Or(strings.Join(bu.l.decls.runbooks.order, ", "), "none")
	detail := fmt.Sprintf("The site has no runbook %q. Specify the runbook that sets up the cluster. Available: %s.", task.name, available)
	bu.l.report(diag.Error(diag.Unknown("runbook"), detail, task.attributes["name"].Expr.Range()))
}

// isFinalRunbookName reports whether name, the value of the task's name attribute, can be checked yet. While a runbook is
// only being validated, its arguments are unknown, so `name = arg.runbook` gives "" without being wrong.
func (bu *builder) isFinalRunbookName(name string) bool {
	if bu.env.base.Variables["arg"].IsWhollyKnown() {
		return true
	}
	// Late arguments (late_arguments.go) are unknown even in a real call. A name that is known without them can be checked.
	hasLateArguments := len(bu.env.bindings["arg"]) > 0
	return hasLateArguments && name != ""
}

// expandOnOwnHosts builds the named runbook as if task called it without arguments, and without restricting its hosts.
func (bu *builder) expandOnOwnHosts(name string, called, task *hcl.Block, pos position) ([]engine.Step, map[string]taskInfo) {
	bu.l.askForSecrets(called.Body)
	// A called runbook is limited to its caller's hosts. So call it from a copy of the builder that has the same hosts as it.
	caller := *bu
	caller.hosts = runbookContent(called).Attributes["hosts"]
	caller.hostsOwner = nil
	call := &hcl.Block{Type: task.Type, Labels: []string{name, task.Labels[1]}, Body: hcl.EmptyBody(), DefRange: task.DefRange, LabelRanges: task.LabelRanges}
	steps, tasks := caller.expand(called, call, pos)
	bu.checks = caller.checks // keep the validations that the copy has deferred
	return steps, tasks
}

package runbooks

import (
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
)

// A module that refuses a task gives advice such as "set force = true". But the user of a built-in runbook cannot edit its
// tasks, and can only pass arguments. So if the task has `force = arg.hurry`, the advice must say "--arg hurry=true".
//
// This file finds out which argument of the runbook sets each attribute of a task. With that, advice_text.go rewrites the
// text of the advice, and advice_choices.go turns it into options that the user can select.

// advice translates the advice in the refusals of one task.
type advice struct {
	// runbook is the built-in runbook that contains the task, or "" for a task in the site's own files.
	runbook string
	// argumentFor maps each attribute to the argument that sets it, such as "force" to "hurry", or to "" if none does.
	argumentFor map[string]string
	// asFlags means that the user gives the arguments with --arg.
	asFlags bool
	// currentArguments is an object with the arguments' current values.
	currentArguments cty.Value
	// passed is nil if the task is in the outermost runbook, the one that the user has started. If that runbook instead calls
	// the task's runbook with `hurry = arg.urgent`, passed maps "hurry" to "urgent".
	passed map[string]string
}

func (a advice) isForSiteTask() bool { return a.runbook == "" }

// attachAdvice gives the engine task t, which is built from the block task, the functions that translate its advice.
func (bu *builder) attachAdvice(t *engine.Task, task *hcl.Block, p position) {
	isOutermost := len(bu.calls) == 1
	a := advice{passed: bu.passed, asFlags: bu.l.opts.CommandLine && isOutermost, currentArguments: bu.env.base.Variables["arg"]}
	body, ok := task.Body.(*hclsyntax.Body)
	if isBuiltIn := ok && strings.HasPrefix(task.DefRange.Filename, builtInFolder); !isBuiltIn {
		// The user can edit this task, so the text of the advice stays as it is.
		if a.argumentFor = plainArguments(task); len(a.argumentFor) > 0 {
			t.Choices = a.choices
		}
		return
	}
	a.runbook = bu.hooksOf // the name of the runbook that contains the task
	a.argumentFor = bu.argumentsOfBuiltInTask(t, body, p)
	t.Choices = a.choices
	t.AdviseOverride = a.rewriteOverride
	t.AdviseFix = a.rewriteFix
}

// argumentsOfBuiltInTask computes advice.argumentFor. Besides the task's own attributes, advice may name those of the enclosing
// rolling block or of a later task. These are assumed to be set by the argument of the same name, if there is one.
func (bu *builder) argumentsOfBuiltInTask(t *engine.Task, body *hclsyntax.Body, p position) map[string]string {
	arguments := map[string]string{}
	if p.rolling != nil {
		for _, attr := range rollingSchema.Attributes {
			arguments[attr.Name] = ""
		}
	}
	for _, name := range bu.args {
		arguments[name] = name
	}
	for _, own := range t.Module.Args().Fields() {
		arguments[own.Name] = argumentIn(body.Attributes[own.Name])
	}
	return arguments
}

// plainArguments maps the attributes of a block that are just arg.NAME to that name.
func plainArguments(b *hcl.Block) map[string]string {
	names := map[string]string{}
	if body, ok := b.Body.(*hclsyntax.Body); ok {
		for name, attr := range body.Attributes {
			if ref, _ := hcl.AbsTraversalForExpr(attr.Expr); len(ref) == 2 && argumentIn(attr) != "" {
				names[name] = argumentIn(attr)
			}
		}
	}
	return names
}

// argumentIn is the first argument of the runbook that an attribute refers to.
func argumentIn(attr *hclsyntax.Attribute) string {
	if attr == nil {
		return ""
	}
	for _, ref := range attr.Expr.Variables() {
		if name, ok := step(ref, 1); ok && ref.RootName() == "arg" {
			return name
		}
	}
	return ""
}

// passedBy computes advice.passed for the runbook that a task calls.
func (bu *builder) passedBy(task *hcl.Block) map[string]string {
	passed := plainArguments(task)
	for name, argument := range passed {
		passed[name] = outermostArgument(bu.passed, argument)
	}
	return passed
}

// outermostArgument returns the argument of the runbook that the user started which supplies an argument of a called
// runbook, or "" if none does.
func outermostArgument(passed map[string]string, argument string) string {
	if passed == nil {
		return argument
	}
	return passed[argument]
}

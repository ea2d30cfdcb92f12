package runbooks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/zclconf/go-cty/cty"
)

// A module that refuses a task gives advice such as "set force = true". But the user of a built-in runbook cannot edit its
// tasks, and can only pass arguments. So if the task has `force = arg.hurry`, the advice must say "--arg hurry=true".
//
// This file finds the argument that sets each attribute of a task, rewrites the advice with flags that can be pasted into a
// shell, and turns it into choices that the user can select. If no argument sets the attribute, a note tells the user to copy
// the runbook. A refusal can have two pieces of advice: a fix, which removes the cause, and an override, which accepts the
// risk.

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

// rewriteFix translates the fix in the refusal of a built-in task.
func (a advice) rewriteFix(r *module.Refusal) string {
	return a.translate(r.Fix, module.FixOf(r).Settings())
}

func (a advice) rewriteOverride(r *module.Refusal) string {
	return a.translate(r.Override, module.OverrideOf(r).Settings())
}

// translate rewrites the settings in a piece of advice. Each setting s is the substring original[s.From:s.To].
func (a advice) translate(original string, settings []permit.Setting) string {
	var withoutArgument []string
	text, copiedUpTo := "", 0
	for _, s := range a.knownSettings(settings) {
		setting := original[s.From:s.To]
		if argument := a.argumentFor[s.Attribute]; argument != "" {
			setting = a.rewriteSetting(setting, s, argument)
		} else {
			withoutArgument = lists.AppendNew(withoutArgument, s.Attribute)
		}
		text += original[copiedUpTo:s.From] + setting
		copiedUpTo = s.To
	}
	text = makeFlagsPasteable(text + original[copiedUpTo:])
	if len(withoutArgument) > 0 {
		text += fmt.Sprintf(" (%s can be set only in your own copy of the runbook: pxrun runbooks show %s)",
			strings.Join(withoutArgument, ", "), a.runbook)
	}
	return text
}

// rewriteSetting turns the text of s into an assignment to the argument.
func (a advice) rewriteSetting(text string, s permit.Setting, argument string) string {
	if a.asFlags {
		// A flag replaces the whole argument, so a suggested list must repeat the current elements.
		return "--arg " + argument + "=" + flagValue(a.withCurrentElements(argument, s.Value))
	}
	return argument + text[len(s.Attribute):]
}

// knownSettings drops the settings that have no entry in a.argumentFor.
func (a advice) knownSettings(settings []permit.Setting) []permit.Setting {
	return lists.Filter(settings, func(s permit.Setting) bool {
		_, known := a.argumentFor[s.Attribute]
		return known
	})
}

// choices returns the choices for the fix of a refusal, followed by those for its override.
func (a advice) choices(r *module.Refusal) []module.Choice {
	a.asFlags = false // The texts say "hurry = true", and not "--arg hurry=true".
	preferred := a.preferredSettings(r)
	fixes := a.choicesIn(r.Fix, module.FixOf(r).Settings(), nil)
	overrides := a.choicesIn(r.Override, module.OverrideOf(r).Settings(), preferred)
	for i := range overrides {
		overrides[i].Override = true
	}
	return append(fixes, overrides...)
}

// preferredSettings selects the settings for the command that pxrun suggests after a refusal. An override may list
// alternatives, as in "set A, or else set B and C". The first one that such a command can offer is preferred.
func (a advice) preferredSettings(r *module.Refusal) []permit.Setting {
	return remedy.FirstOfferable(module.OverrideOf(r).Settings(), a.userCanSet)
}

// choicesIn returns the choices for one piece of advice. settings are those that its text mentions.
func (a advice) choicesIn(text string, settings, preferred []permit.Setting) []module.Choice {
	if text == "" {
		return nil
	}
	choices := []module.Choice{{Text: a.translate(text, settings)}}
	for _, s := range a.knownSettings(settings) {
		if a.userCanSet(s.Attribute) {
			choice := a.choiceFor(s)
			choice.Preferred = slices.Contains(preferred, s)
			choices = append(choices, choice)
		}
	}
	return choices
}

// choiceFor converts one setting. Its Kind is the guest policy that it selects, such as "shutdown", or else its attribute.
func (a advice) choiceFor(s permit.Setting) module.Choice {
	name := a.userArgumentFor(s.Attribute)
	value := a.withCurrentElements(a.argumentFor[s.Attribute], s.Value) // A suggested list extends the argument's current list.
	choice := module.Choice{Text: name, Kind: s.Attribute, Arguments: name + "=" + argumentValue(value)}
	if remedy.IsGuestPolicy(s.Word) {
		choice.Kind = s.Word
	}
	return choice
}

func (a advice) userCanSet(attribute string) bool { return a.userArgumentFor(attribute) != "" }

// userArgumentFor returns the argument with which the user sets an attribute, or "". For "force", that is "hurry". But if the
// user has started another runbook, which calls this one with `hurry = arg.urgent`, it is "urgent".
func (a advice) userArgumentFor(attribute string) string {
	return outermostArgument(a.passed, a.argumentFor[attribute])
}

// flagPattern matches --arg NAME=VALUE, where the value is either in shell quotes or one word.
const flagPattern = `--arg \w+=(?:(?:'[^']*'|\\')+|[^\s']+)`

// These patterns find the punctuation between two flags, and between a flag and a remark, the prose that follows it.
var (
	flagSeparator = lazy.Compile(`[,;] ((?:or )?--arg )`)
	flagRemark    = lazy.Compile(`(` + flagPattern + `)[,:;] `)
)

// makeFlagsPasteable removes the punctuation after each --arg flag in a text, and turns remarks into shell comments.
// For example, "--arg a=1, which is slow, or --arg b=2" becomes:
//
//	--arg a=1  # which is slow
//	or --arg b=2
func makeFlagsPasteable(text string) string {
	text = flagSeparator.ReplaceAllString(text, " $1")
	text = flagRemark.ReplaceAllString(text, "$1  # ")
	return moveFlagsOutOfComments(text)
}

// moveFlagsOutOfComments starts a new line for each flag that follows a comment. An "or" before the flag moves with it.
func moveFlagsOutOfComments(text string) string {
	flags, comment, _ := strings.Cut(text, "  #")
	end := strings.Index(comment, " --arg ")
	if end < 0 {
		return text
	}
	if or := strings.LastIndex(comment[:end+1], " or "); or >= 0 {
		end = or
	}
	if remark := strings.TrimRight(comment[:end], ",;"); remark != "" {
		flags += "  #" + remark
	}
	return flags + "\n" + moveFlagsOutOfComments(comment[end+1:])
}

// flagValue is argumentValue, quoted for a shell.
func flagValue(value string) string {
	if value == "" {
		return "VALUE"
	}
	if value = argumentValue(value); shellSafe.MatchString(value) {
		return value
	}
	return "'" + strings.ReplaceAll(value, "'", `'\''`) + "'"
}

var shellSafe = lazy.Compile(`^[\w./:%+-]+$`)

// argumentValue converts HCL source to the VALUE of --arg NAME=VALUE, in which a string has no quotes.
func argumentValue(value string) string {
	if v, ok := literalOf(value); ok && v.Type() == cty.String {
		return v.AsString()
	}
	return value
}

// withCurrentElements adds the current elements of an argument to a suggested list or map, because a second --arg
// replaces the first. If the argument is [100], the value [101] becomes [101, 100]. Other values are returned
// unchanged.
func (a advice) withCurrentElements(argument, value string) string {
	advised, ok := literalOf(value)
	if !ok || !a.currentArguments.Type().IsObjectType() || !a.currentArguments.Type().HasAttribute(argument) {
		return value
	}
	now := a.currentArguments.GetAttr(argument)
	if now.ContainsMarked() || !now.IsWhollyKnown() || now.IsNull() || !now.CanIterateElements() {
		return value
	}
	source := func(v cty.Value) string { return string(hclwrite.TokensForValue(v).Bytes()) }
	var present strings.Builder
	for key, element := range now.Elements() {
		switch named := key.Type() == cty.String; {
		case named && advised.Type().IsObjectType() && !advised.Type().HasAttribute(key.AsString()):
			present.WriteString(", " + source(key) + " = " + source(element))
		case !named && advised.Type().IsTupleType() && !slices.ContainsFunc(advised.AsValueSlice(), element.RawEquals):
			present.WriteString(", " + source(element))
		}
	}
	if present.Len() == 0 || advised.LengthInt() == 0 {
		return value
	}
	// Insert the elements before the closing bracket.
	head := strings.TrimRight(value[:len(value)-1], " ")
	return head + present.String() + value[len(head):]
}

func literalOf(source string) (cty.Value, bool) {
	expr, diags := hclsyntax.ParseExpression([]byte(source), "", hcl.InitialPos)
	if diags.HasErrors() {
		return cty.NilVal, false
	}
	v, diags := expr.Value(nil)
	return v, !diags.HasErrors() && !v.IsNull()
}

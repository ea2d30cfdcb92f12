package runbooks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/prose"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/zclconf/go-cty/cty"
)

// A module that refuses a task suggests a fix, which removes the cause, or an override, which accepts the risk. Both
// are texts that may contain settings of the task's attributes, written "attribute = value". A permit.Setting has the
// position of one such setting in the text.
//
// The user of a built-in runbook cannot edit its tasks, and can only pass arguments. So if the task has `attribute =
// arg.name`, this file rewrites the setting to "--arg name=value" for the command line, and to "name = value"
// elsewhere.

// advice translates the suggestions in the refusals of one task.
type advice struct {
	// runbook is the built-in runbook, or "" for a task of the site.
	runbook string
	// arguments maps each attribute of the module, and of its rolling block, to the argument that sets it; "" if none does.
	arguments map[string]string
	// flags means that the arguments are given with --arg. values has the arguments' current values.
	flags  bool
	values cty.Value
	// passed maps the arguments of a called runbook to the arguments of the outermost runbook that supply them. It is nil
	// in the outermost runbook. If that calls this one with `limit = arg.max`, passed["limit"] is "max".
	passed map[string]string
}

func (a advice) isForSiteTask() bool { return a.runbook == "" }

// attachAdvice sets the task's Advise functions and Choices. A task or hook in the site's own files gets no Advise
// functions, because the user can edit its attributes.
func (bu *builder) attachAdvice(t *engine.Task, task *hcl.Block, p position) {
	isOutermost := len(bu.calls) == 1
	a := advice{
		arguments: map[string]string{}, passed: bu.passed,
		flags: bu.l.opts.CommandLine && isOutermost, values: bu.env.base.Variables["arg"],
	}
	body, ok := task.Body.(*hclsyntax.Body)
	if !ok || !strings.HasPrefix(task.DefRange.Filename, builtInFolder) {
		if a.arguments = plainArguments(task); len(a.arguments) > 0 {
			t.Choices = a.choices
		}
		return
	}
	a.runbook = bu.hooksOf // the name of the runbook that contains the task
	// Fill a.arguments from the least to the most specific source, so that the module's own attributes win.
	if p.rolling != nil {
		for _, attr := range rollingSchema.Attributes {
			a.arguments[attr.Name] = ""
		}
	}
	// Advice may name an attribute of the block or of a later task. The argument of the same name is assumed to set it.
	for _, name := range bu.args {
		a.arguments[name] = name
	}
	for _, f := range t.Module.Args().Fields() {
		a.arguments[f.Name] = argumentIn(body.Attributes[f.Name])
	}
	t.Choices = a.choices
	t.AdviseOverride = a.rewriteOverride
	t.AdviseFix = a.rewriteFix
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

// overrideSettings returns the settings that a refusal's override suggests. Built-in modules give them as values. Only a
// task of the site can use a third-party module, whose override is text.
func (a advice) overrideSettings(r *module.Refusal) []permit.Setting {
	override, isValue := permit.OverrideOf(r)
	if !isValue && a.isForSiteTask() {
		override = prose.ParseForeignAdvice(r.Override)
	}
	return override.Settings()
}

// fixSettings is overrideSettings for the fix.
func (a advice) fixSettings(r *module.Refusal) []permit.Setting {
	settings := permit.FixOf(r).Settings()
	if len(settings) == 0 && a.isForSiteTask() {
		return prose.ParseForeignAdvice(r.Fix).Settings()
	}
	return settings
}

func (a advice) rewriteFix(r *module.Refusal) string {
	return a.translate(r.Fix, permit.FixOf(r).Settings())
}

// knownSettings keeps the settings whose attribute is in a.arguments.
func (a advice) knownSettings(settings []permit.Setting) []permit.Setting {
	return lists.Filter(settings, func(s permit.Setting) bool {
		_, known := a.arguments[s.Attribute]
		return known
	})
}

func (a advice) rewriteOverride(r *module.Refusal) string {
	return a.translate(r.Override, a.overrideSettings(r))
}

// translate replaces each setting in the text advised with the argument that sets its attribute. If an attribute has no
// argument, a note tells the user to copy the runbook.
func (a advice) translate(advised string, settings []permit.Setting) string {
	var missing []string
	text, copiedUpTo := "", 0
	for _, s := range a.knownSettings(settings) {
		argument := a.arguments[s.Attribute]
		equalsValue := advised[s.From+len(s.Attribute) : s.To] // " = value"
		replacement := argument + equalsValue
		switch {
		case argument == "":
			replacement = advised[s.From:s.To]
			if !slices.Contains(missing, s.Attribute) {
				missing = append(missing, s.Attribute)
			}
		case a.flags:
			// A flag replaces the whole argument, so a suggested list must repeat the current elements.
			replacement = "--arg " + argument + "=" + flagValue(a.withCurrentElements(argument, s.Value))
		}
		text += advised[copiedUpTo:s.From] + replacement
		copiedUpTo = s.To
	}
	text = makeFlagsPasteable(text + advised[copiedUpTo:])
	if len(missing) > 0 {
		text += fmt.Sprintf(" (%s can be set only in your own copy of the runbook: pxrun runbooks show %s)",
			strings.Join(missing, ", "), a.runbook)
	}
	return text
}

// choices returns the advice of a refusal as data, for callers that offer it to the user as a list of options.
func (a advice) choices(r *module.Refusal) []module.Choice {
	a.flags = false                     // options are selected, not pasted into a shell
	override, _ := permit.OverrideOf(r) // an override that is only text yields no preferred settings
	settable := func(attribute string) bool { return outermostArgument(a.passed, a.arguments[attribute]) != "" }
	preferred := remedy.FirstOfferable(override.Settings(), settable)
	fixes := a.choicesIn(r.Fix, a.fixSettings(r))
	overrides := a.choicesIn(r.Override, a.overrideSettings(r), preferred...)
	for i := range overrides {
		overrides[i].Override = true
	}
	return append(fixes, overrides...)
}

// choicesIn returns one choice with the whole translated text, and then one for each setting that an argument of the
// outermost runbook can make.
func (a advice) choicesIn(advised string, settings []permit.Setting, preferred ...permit.Setting) []module.Choice {
	if advised == "" {
		return nil
	}
	all := []module.Choice{{Text: a.translate(advised, settings)}}
	for _, s := range a.knownSettings(settings) {
		argument := a.arguments[s.Attribute]
		userArgument := outermostArgument(a.passed, argument)
		if userArgument == "" {
			continue // the user cannot make this setting with an argument
		}
		c := module.Choice{
			Text: userArgument, Kind: s.Attribute, Preferred: slices.Contains(preferred, s),
			Arguments: userArgument + "=" + argumentValue(a.withCurrentElements(argument, s.Value)),
		}
		if remedy.IsGuestPolicy(s.PlainValue) { // such as "shutdown", which says more than the attribute's name
			c.Kind = s.PlainValue
		}
		all = append(all, c)
	}
	return all
}

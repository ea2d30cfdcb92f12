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
	"github.com/pxrun/pxrun/internal/plan/prose"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/zclconf/go-cty/cty"
)

// advice rewrites the fix and the override that a refusal suggests. A module suggests setting its own attributes, but
// the user of a built-in runbook cannot edit the task. So "attribute = value" becomes the runbook's matching argument,
// or "--arg name=value".
type advice struct {
	// runbook is the built-in runbook, or "" for a task of the site.
	runbook string
	// arguments maps each attribute of the module, and of its rolling block, to the argument that sets it; "" if none does.
	arguments map[string]string
	// flags means that the arguments are given with --arg. values has the arguments' current values.
	flags  bool
	values cty.Value
	// passed maps the arguments of a called runbook to the arguments of the outermost runbook that supply them. It is nil
	// in the outermost runbook.
	passed map[string]string
}

// attachAdvice sets the task's Advise functions and Choices. A task or hook in the site's own files gets no Advise
// functions, because the user can edit its attributes.
func (bu *builder) attachAdvice(t *engine.Task, task *hcl.Block, p position) {
	a := advice{
		arguments: map[string]string{}, passed: bu.passed,
		flags: bu.l.opts.CommandLine && len(bu.calls) == 1, values: bu.env.base.Variables["arg"],
	}
	body, ok := task.Body.(*hclsyntax.Body)
	if !ok || !strings.HasPrefix(task.DefRange.Filename, builtInFolder) {
		if a.arguments = plainArguments(task); len(a.arguments) > 0 {
			t.Choices = a.choices
		}
		return
	}
	a.runbook = bu.hooksOf
	if p.rolling != nil {
		for _, attr := range rollingSchema.Attributes {
			a.arguments[attr.Name] = ""
		}
	}
	for _, name := range bu.args { // advice may name an attribute of the block or of a later task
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

// Users paste suggested flags into a shell, so no punctuation may follow a flag. These patterns find separators, which
// are removed, and remarks, which become shell comments.
var (
	flagSeparator = lazy.Compile(`[,;] ((?:or )?--arg )`)
	flagRemark    = lazy.Compile(`(--arg \w+=(?:(?:'[^']*'|\\')+|[^\s']+))[,:;] `)
)

// overrideSettings returns the settings that a refusal's override suggests. Built-in modules give them as values. Only a
// task of the site can use a third-party module, whose override is text.
func (a advice) overrideSettings(r *module.Refusal) []permit.Setting {
	override, isValue := permit.Of(r)
	if !isValue && a.runbook == "" {
		override = prose.ParseForeignAdvice(r.Override)
	}
	return override.Settings()
}

// fixSettings is overrideSettings for the fix.
func (a advice) fixSettings(r *module.Refusal) []permit.Setting {
	settings := permit.FixOf(r).Settings()
	if len(settings) == 0 && a.runbook == "" {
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

// translate replaces the attributes in advice by arguments, and says which have none.
func (a advice) translate(advised string, settings []permit.Setting) string {
	var missing []string
	text, done := "", 0
	for _, s := range a.knownSettings(settings) {
		argument := a.arguments[s.Attribute]
		written := argument + advised[s.From+len(s.Attribute):s.To]
		switch {
		case argument == "":
			written = advised[s.From:s.To]
			if !slices.Contains(missing, s.Attribute) {
				missing = append(missing, s.Attribute)
			}
		case a.flags:
			written = "--arg " + argument + "=" + flagValue(a.withCurrentElements(argument, s.Value))
		}
		text, done = text+advised[done:s.From]+written, s.To
	}
	text = flagRemark.ReplaceAllString(flagSeparator.ReplaceAllString(text+advised[done:], " $1"), "$1  # ")
	text = moveFlagsOutOfComments(text)
	if len(missing) > 0 {
		text += fmt.Sprintf(" (%s can be set only in your own copy of the runbook: pxrun runbooks show %s)",
			strings.Join(missing, ", "), a.runbook)
	}
	return text
}

// moveFlagsOutOfComments starts a new line for each flag that follows a comment, at its "or" if it has one.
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

// choices offers each setting of a refusal that an argument of the outermost runbook can make.
func (a advice) choices(r *module.Refusal) []module.Choice {
	a.flags = false
	override, _ := permit.Of(r) // an override that is only text yields no preferred settings
	settable := func(attribute string) bool { return outermostArgument(a.passed, a.arguments[attribute]) != "" }
	preferred := remedy.Prefer(override.Settings(), settable)
	fixes := a.choicesIn(r.Fix, a.fixSettings(r), nil, false)
	return append(fixes, a.choicesIn(r.Override, a.overrideSettings(r), preferred, true)...)
}

func (a advice) choicesIn(advised string, settings, preferred []permit.Setting, overrides bool) []module.Choice {
	if advised == "" {
		return nil
	}
	all := []module.Choice{{Text: a.translate(advised, settings), Override: overrides}}
	for _, s := range a.knownSettings(settings) {
		argument := a.arguments[s.Attribute]
		c := module.Choice{Text: outermostArgument(a.passed, argument), Override: overrides, Kind: s.Attribute}
		c.Preferred = slices.Contains(preferred, s)
		if remedy.IsGuestPolicy(s.Word) {
			c.Kind = s.Word
		}
		if c.Text != "" {
			c.Arguments = c.Text + "=" + argumentValue(a.withCurrentElements(argument, s.Value))
			all = append(all, c)
		}
	}
	return all
}

// withCurrentElements adds the elements that an argument has now to a list or map, because a second --arg replaces the first.
func (a advice) withCurrentElements(argument, value string) string {
	advised, ok := literalOf(value)
	if !ok || !a.values.Type().IsObjectType() || !a.values.Type().HasAttribute(argument) {
		return value
	}
	now := a.values.GetAttr(argument)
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

var shellSafe = lazy.Compile(`^[\w./:%+-]+$`)

// argumentValue is an HCL value as NAME=VALUE takes it.
func argumentValue(value string) string {
	if v, ok := literalOf(value); ok && v.Type() == cty.String {
		return v.AsString()
	}
	return value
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

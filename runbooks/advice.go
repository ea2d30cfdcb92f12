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
	"github.com/zclconf/go-cty/cty"
)

// advice translates fixes and overrides for a task of a built-in runbook. A module names its own attributes; the user can
// only give the runbook's arguments.
type advice struct {
	runbook string
	// arguments maps each attribute of the module, and of its rolling block, to the argument that sets it; "" if none does.
	arguments map[string]string
	// flags says that arguments are given with --arg. values are those that they have now.
	flags  bool
	values cty.Value
	// passed is builder.passed.
	passed map[string]string
}

// advise sets Advise and Choices. The former stays nil for a task of the site's own files, which includes hooks.
func (bu *builder) advise(t *engine.Task, task *hcl.Block, p position) {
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
	t.Choices, t.Advise = a.choices, a.rewrite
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

// passedBy is builder.passed for the runbook that a task uses.
func (bu *builder) passedBy(task *hcl.Block) map[string]string {
	passed := plainArguments(task)
	for name, argument := range passed {
		passed[name] = outermost(bu.passed, argument)
	}
	return passed
}

func outermost(passed map[string]string, argument string) string {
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

const (
	adviceString = `"(?:[^"\\]|\\.)*"`
	adviceValue  = adviceString + `|[\[{](?:` + adviceString + `|[^"\]}])*[\]}]|\w+`
)

// adviceWord also matches strings and flags, so that no word in them is taken for an attribute.
var adviceWord = lazy.Compile(adviceString + `|--arg \w+|(?:(?:longer|lower|higher) )?([\w./-]*\w)(?: = (?:` + adviceValue + `))?`)

// No punctuation may stick to a flag that is pasted: several flags follow each other, and a remark becomes a comment.
var (
	flagSeparator = lazy.Compile(`[,;] ((?:or )?--arg )`)
	flagRemark    = lazy.Compile(`(--arg \w+=(?:(?:'[^']*'|\\')+|[^\s']+))[,:;] `)
)

// setting is an attribute that advice names. The advice on a terminal and the choices on a page are both made of these.
type setting struct {
	// argument is "" if none sets the attribute. value is HCL, or "" if the advice only says "a longer wait".
	attribute, argument, value string
	// from and to are its place in the advice.
	from, to int
}

// settings reads advice as a module wrote it. A plain word such as "wait" is an attribute only in "wait = 1" or "a longer wait".
func (a advice) settings(advised string) (all []setting) {
	for _, at := range adviceWord.Compiled().FindAllStringSubmatchIndex(advised, -1) {
		if at[2] < 0 {
			continue
		}
		name := advised[at[2]:at[3]]
		argument, isAttribute := a.arguments[name]
		if isAttribute && (len(name) < at[1]-at[0] || strings.Contains(name, "_")) {
			all = append(all, setting{name, argument, strings.TrimPrefix(advised[at[3]:at[1]], " = "), at[2], at[1]})
		}
	}
	return all
}

// rewrite replaces attributes by arguments, and says which have none.
func (a advice) rewrite(advised string) string {
	var missing []string
	text, done := "", 0
	for _, s := range a.settings(advised) {
		written := s.argument + advised[s.from+len(s.attribute):s.to]
		switch {
		case s.argument == "":
			written = advised[s.from:s.to]
			if !slices.Contains(missing, s.attribute) {
				missing = append(missing, s.attribute)
			}
		case a.flags:
			written = "--arg " + s.argument + "=" + flagValue(a.withPresent(s.argument, s.value))
		}
		text, done = text+advised[done:s.from]+written, s.to
	}
	text = flagRemark.ReplaceAllString(flagSeparator.ReplaceAllString(text+advised[done:], " $1"), "$1  # ")
	if len(missing) > 0 {
		text += fmt.Sprintf(" (%s can be set only in your own copy of the runbook: pxrun runbooks show %s)",
			strings.Join(missing, ", "), a.runbook)
	}
	return text
}

// advisedPolicy matches a policy for all guests, or for the first of a map. The entries after that are in effect already.
var advisedPolicy = lazy.Compile(`^(?:\{ "\w+" = )?"(restart_container|migrate_with_disks|shutdown|leave)"`)

// choices offers each setting of a refusal that an argument of the outermost runbook can make.
func (a advice) choices(r *module.Refusal) (all []module.Choice) {
	a.flags = false
	for i, advised := range []string{r.Fix, r.Override} {
		if advised != "" {
			all = append(all, module.Choice{Text: a.rewrite(advised), Override: i == 1})
		}
		for _, s := range a.settings(advised) {
			c := module.Choice{Text: outermost(a.passed, s.argument), Override: i == 1, Kind: s.attribute}
			if m := advisedPolicy.FindStringSubmatch(s.value); m != nil {
				c.Kind = m[1]
			}
			if c.Text != "" {
				c.Arguments = c.Text + "=" + argumentValue(a.withPresent(s.argument, s.value))
				all = append(all, c)
			}
		}
	}
	return all
}

// withPresent adds the elements that an argument has now to a list or map, because a second --arg replaces the first.
func (a advice) withPresent(argument, value string) string {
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

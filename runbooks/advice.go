package runbooks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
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
}

// adviceFor is nil for a task of the site's own files, which includes the hooks of a built-in runbook.
func (bu *builder) adviceFor(task *hcl.Block, m module.Module, p position) func(string) string {
	body, ok := task.Body.(*hclsyntax.Body)
	if !ok || !strings.HasPrefix(task.DefRange.Filename, builtInFolder) {
		return nil
	}
	a := advice{
		runbook: bu.hooksOf, arguments: map[string]string{},
		flags: bu.l.opts.CommandLine && len(bu.calls) == 1, values: bu.env.base.Variables["arg"],
	}
	if p.rolling != nil {
		for _, attr := range rollingSchema.Attributes {
			a.arguments[attr.Name] = ""
		}
	}
	for _, name := range bu.args { // advice may name an attribute of the block or of a later task
		a.arguments[name] = name
	}
	for _, f := range m.Args().Fields() {
		a.arguments[f.Name] = argumentIn(body.Attributes[f.Name])
	}
	return a.rewrite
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
var adviceWord = lazy.Compile(adviceString + `|--arg \w+|((?:longer|lower|higher) )?([\w./-]*\w)(?: = (` + adviceValue + `))?`)

// No punctuation may stick to a flag that is pasted: several flags follow each other, and a remark becomes a comment.
var (
	flagSeparator = lazy.Compile(`[,;] ((?:or )?--arg )`)
	flagRemark    = lazy.Compile(`(--arg \w+=(?:(?:'[^']*'|\\')+|[^\s']+))[,:;] `)
)

// rewrite replaces attributes by arguments, and says which have none. A plain word such as "wait" is an attribute only in
// "wait = 1" or "a longer wait".
func (a advice) rewrite(override string) string {
	var missing []string
	text := adviceWord.ReplaceAllStringFunc(override, func(match string) string {
		parts := adviceWord.FindStringSubmatch(match)
		lead, name, value := parts[1], parts[2], parts[3]
		argument, isAttribute := a.arguments[name]
		switch {
		case !isAttribute || match == name && !strings.Contains(name, "_"):
			return match
		case argument == "":
			if !slices.Contains(missing, name) {
				missing = append(missing, name)
			}
			return match
		case a.flags:
			return lead + "--arg " + argument + "=" + flagValue(a.withPresent(argument, value))
		case value == "":
			return lead + argument
		}
		return lead + argument + " = " + value
	})
	text = flagRemark.ReplaceAllString(flagSeparator.ReplaceAllString(text, " $1"), "$1  # ")
	if len(missing) > 0 {
		text += fmt.Sprintf(" (%s can be set only in your own copy of the runbook: pxrun runbooks show %s)", strings.Join(missing, ", "), a.runbook)
	}
	return text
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

// flagValue is an HCL value as --arg takes it, quoted for a shell.
func flagValue(value string) string {
	if value == "" {
		return "VALUE"
	}
	if v, ok := literalOf(value); ok && v.Type() == cty.String {
		value = v.AsString()
	}
	if shellSafe.MatchString(value) {
		return value
	}
	return "'" + strings.ReplaceAll(value, "'", `'\''`) + "'"
}

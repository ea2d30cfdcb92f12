package runbooks

import (
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/zclconf/go-cty/cty"
)

// When a built-in runbook refuses to run, its message suggests flags of the form --arg NAME=VALUE (see advice.go). This
// file formats those flags so that the user can paste them into a shell. Values arrive as HCL source.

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

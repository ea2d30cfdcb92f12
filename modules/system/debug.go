package system

import (
	"cmp"
	"context"
	_ "embed"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

//go:embed debug.md
var debugDoc string

type debugArgs struct {
	Value cty.Value `hcl:"value,optional" doc:"What to print: a value of any type."`
}

// Traits implements traits.Declarer.
func (debugArgs) Traits() traits.Traits { return traits.Traits{Topic: traits.Checks} }

// Footprint implements traits.Footprinter.
func (debugArgs) Footprint() traits.Footprint { return traits.Footprint{} }

func newDebug() module.Module {
	return module.Define(module.Spec{
		Name: "debug", Summary: "Print a value", Doc: debugDoc,
		Purpose: module.Check,
	}, module.Funcs[debugArgs, struct{}]{
		Plan: func(context.Context, module.Target, debugArgs) ([]module.Change, error) { return nil, nil },
	})
}

// Printed implements traits.Printer. A string by itself has no quotes.
func (a debugArgs) Printed(redact func(string) string) string {
	if v := a.Value; !v.IsMarked() && !v.IsNull() && v.Type() == cty.String {
		return cmp.Or(strings.TrimSuffix(redact(v.AsString()), "\n"), `""`)
	}
	return formatValue(a.Value, redact)
}

// formatValue masks each string before it quotes it, since escapes could hide a secret from the redactor.
func formatValue(v cty.Value, redact func(string) string) string {
	switch t := v.Type(); {
	case v.HasMark(secret.Mark):
		return secret.Masked
	case v.IsMarked():
		plain, _ := v.Unmark()
		return formatValue(plain, redact)
	case v.IsNull():
		return "null"
	case t == cty.String:
		return strconv.Quote(redact(v.AsString()))
	case t == cty.Number:
		return redact(v.AsBigFloat().Text('f', -1))
	case t == cty.Bool:
		return strconv.FormatBool(v.True())
	}
	hasKeys := v.Type().IsObjectType() || v.Type().IsMapType()
	var parts []string
	for it := v.ElementIterator(); it.Next(); {
		key, element := it.Element()
		text := formatValue(element, redact)
		if hasKeys {
			text = formatValue(key, redact) + ": " + text
		}
		parts = append(parts, text)
	}
	if hasKeys {
		return "{" + joinElements(parts) + "}"
	}
	return "[" + joinElements(parts) + "]"
}

// shortCollection is the longest text of a list or object that stays on one line.
const shortCollection = 60

func joinElements(parts []string) string {
	if line := strings.Join(parts, ", "); len(line) <= shortCollection {
		return line
	}
	return indented(strings.Join(parts, ",\n")) + "\n"
}

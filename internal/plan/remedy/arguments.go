package remedy

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/zclconf/go-cty/cty"
)

// A remedy offers one command line that gets past all refusals of a plan. Each refusal contributes a module.Choice,
// which is a runbook argument in the form NAME=VALUE. Several refusals may need the same argument, for example to set
// the policies of two guests that cannot migrate. This file merges those values, and formats them as flags and as HCL.

// guestPolicies are ordered so that a later one works for guests for which an earlier one does not.
var guestPolicies = []string{"auto", "restart_container", "migrate_with_disks", "shutdown", "leave"}

// IsGuestPolicy reports whether a word is a policy that a refusal can offer for a guest.
func IsGuestPolicy(word string) bool { return slices.Contains(guestPolicies, word) }

func setsGuestPolicy(c module.Choice) bool { return IsGuestPolicy(c.Kind) }

// isUsableInRemedy reports whether a remedy may offer a setting. Package stock classifies the built-in runbooks'
// arguments: a remedy may set those in stock.Remedy to any value, and those in stock.Policy only to a guest policy.
func isUsableInRemedy(s permit.Setting) bool {
	if s.Attribute == "may_stop" { // it leaves a guest down
		return false
	}
	if stock.Policy.Includes(s.Attribute) {
		return IsGuestPolicy(s.Word)
	}
	return s.Value != "" && stock.Remedy.Includes(s.Attribute)
}

// arguments are the values of a runbook's arguments, by name.
type arguments map[string]cty.Value

// parseArgument reads NAME=VALUE. The value is an HCL literal, or else a plain string. A list that a remedy may have to
// extend can also be written as a,b,c.
func parseArgument(assignment string) (string, cty.Value) {
	name, text, _ := strings.Cut(assignment, "=")
	name = strings.TrimSpace(name)
	isList := stock.Remedy.Includes(name) && stock.List.Includes(name)
	if isList && !strings.HasPrefix(strings.TrimSpace(text), "[") {
		return name, cty.TupleVal(lists.Map(input.List(text), cty.StringVal))
	}
	if expr, diags := hclsyntax.ParseExpression([]byte(text), "", hcl.InitialPos); !diags.HasErrors() {
		if v, diags := expr.Value(nil); !diags.HasErrors() && !v.IsNull() {
			return name, v
		}
	}
	return name, cty.StringVal(text)
}

// mergeChoices gives each argument one value that satisfies all choices.
func mergeChoices(choices []module.Choice) arguments {
	// If two refusals offer policies for one guest, the policy that works for both must be merged last.
	slices.SortStableFunc(choices, func(a, b module.Choice) int {
		return slices.Index(guestPolicies, a.Kind) - slices.Index(guestPolicies, b.Kind)
	})
	merged := arguments{}
	for _, c := range choices {
		name, value := parseArgument(c.Arguments)
		if earlier, ok := merged[name]; ok {
			value = mergeValues(earlier, value, c.Kind)
		}
		merged[name] = value
	}
	return merged
}

// mergeValues combines two values of one argument. In maps, a later entry replaces an earlier one only if it has the
// offered policy, because the later map's other entries only repeat the current setting.
// So {100 = "shutdown", 101 = "migrate"} and {100 = "migrate", 101 = "shutdown"} give "shutdown" for both guests.
func mergeValues(earlier, later cty.Value, offered string) cty.Value {
	switch a, b := earlier.Type(), later.Type(); {
	case a.IsObjectType() && b.IsObjectType():
		entries := map[string]cty.Value{}
		maps.Copy(entries, earlier.AsValueMap())
		for key, v := range later.AsValueMap() {
			if _, set := entries[key]; !set || v.RawEquals(cty.StringVal(offered)) {
				entries[key] = v
			}
		}
		return cty.ObjectVal(entries)
	case a.IsTupleType() && b.IsTupleType():
		elements := earlier.AsValueSlice()
		isNew := func(v cty.Value) bool { return !slices.ContainsFunc(elements, v.RawEquals) }
		return cty.TupleVal(slices.Concat(elements, lists.Filter(later.AsValueSlice(), isNew)))
	case a == cty.Number && b == cty.Number && earlier.LessThan(later).True(): // as for min_free_boot, the lower one suits both nodes
		return earlier
	}
	return later
}

// hclLiteral formats a value as HCL, on one line.
func hclLiteral(v cty.Value) string {
	if !v.Type().IsObjectType() {
		return string(hclwrite.TokensForValue(v).Bytes())
	}
	var entries []string
	for key, element := range v.Elements() {
		entries = append(entries, hclLiteral(key)+" = "+hclLiteral(element))
	}
	return "{ " + strings.Join(entries, ", ") + " }"
}

func (a arguments) names() []string { return slices.Sorted(maps.Keys(a)) }

// assignments are NAME=VALUE, as --arg takes them.
func (a arguments) assignments() []string {
	return lists.Map(a.names(), func(name string) string {
		if a[name].Type() == cty.String {
			return name + "=" + a[name].AsString()
		}
		return name + "=" + hclLiteral(a[name])
	})
}

// attributes are the lines for the body of a block.
func (a arguments) attributes() string {
	return strings.Join(lists.Map(a.names(), func(name string) string { return name + " = " + hclLiteral(a[name]) + "\n" }), "")
}

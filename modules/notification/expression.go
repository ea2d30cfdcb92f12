package notification

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// expression is JSON that a matcher of Proxmox VE 9.3 may have instead of ruleFields. Proxmox VE rejects a matcher with both,
// even if a field has its default value (proxmox-notify, matcher/mod.rs).
const expression = "expression"

var ruleFields = []string{"invert-match", "match-calendar", "match-field", "match-severity", "mode"}

func checkExpression(want object.Values) error {
	if want[expression] == "" {
		return nil
	}
	for _, name := range ruleFields {
		if want[name] != "" {
			return fmt.Errorf("an expression cannot be combined with %s", matcherFields.Named(name).Arg)
		}
	}
	if !json.Valid([]byte(want[expression])) {
		return errors.New("the expression is not valid JSON")
	}
	return nil
}

// replaceRules makes a declared expression one line, and the matcher's only rule.
func replaceRules(want object.Values) {
	var line bytes.Buffer
	if json.Compact(&line, []byte(want[expression])) != nil { // there is none
		return
	}
	want[expression] = line.String()
	for _, name := range ruleFields {
		want[name] = ""
	}
}

// diffExpression compares a matcher with a task that declares an expression. Proxmox VE stores its keys in its own order.
func diffExpression(have, want object.Values) []object.Difference {
	diffs := slices.DeleteFunc(matcherFields.Diff(have, want), func(d object.Difference) bool {
		return slices.Contains(ruleFields, d.Name) || d.Name == expression && sameJSON(d.Have, d.Want)
	})
	for _, name := range ruleFields {
		if have[name] != "" {
			diffs = append(diffs, object.Difference{Name: name, Have: have[name]})
		}
	}
	return diffs
}

func sameJSON(a, b string) bool {
	var x, y any
	return json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil && reflect.DeepEqual(x, y)
}

// guardExpression refuses rules for a matcher that has an expression: it may hold more than the task's rules. It also refuses
// an expression that not all nodes understand.
func guardExpression(ctx context.Context, s *reconcile.Session, step reconcile.Step) error {
	want, declared := step.Want.Values[expression]
	hasRules := slices.ContainsFunc(ruleFields, func(name string) bool { _, given := step.Want.Values[name]; return given })
	if have := step.Have[expression]; have != "" && hasRules && !declared {
		return s.Refuse("the task declares rules, but the matcher has the expression "+have, "either rules or an expression",
			`to keep the expression, declare it in "options" instead of the rules; to replace it, set remove = ["expression"]`)
	}
	if want == "" || step.Have[expression] != "" {
		return nil
	}
	gate := matchers.Noun + " " + step.Want.Key
	view, err := members.Recent(ctx, s.Target, gate)
	if err != nil {
		return err
	}
	if refusals := view.Lacking(gate, "a matcher's expression", pve.MatcherExpressions, "use rules until all nodes are upgraded"); len(refusals) > 0 {
		return refusals
	}
	return nil
}

package engine

import (
	"maps"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/pxrun/pxrun/internal/base/secret"
)

// If the output (answer) of a read-only task has changed since a run stopped, the resume asks the user how to continue. This
// file formats the old and the new output for that question.

// maxShownLength bounds a value in a question, in characters.
const maxShownLength = 200

// showAnswer returns the outputs of a read as text, unless they may be secret.
func (w *pastWork) showAnswer(pc pastCall, outputs cty.Value) string {
	return w.engine.showOutputs(w.book, pc.node, pc.call.args, outputs)
}

func (e *Engine) showOutputs(b *book, n *node, args any, outputs cty.Value) string {
	if e.mayBeSecret(b, n, args, outputs) {
		return secret.Masked
	}
	if outputs == cty.NilVal {
		return "(not recorded)"
	}
	var parts []string
	values := attributes(outputs)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch v := values[name]; {
		case v.IsNull() || v.RawEquals(cty.Zero) || v.RawEquals(cty.StringVal("")):
		case v.Type() == cty.String:
			parts = append(parts, v.AsString())
		default:
			data, _ := ctyjson.Marshal(v, v.Type()) // it fails only for marked and unknown values
			parts = append(parts, "("+name+" "+string(data)+")")
		}
	}
	return strings.Join(parts, " ")
}

// excerpts shortens two texts to the part around their first difference.
func excerpts(a, b string) (ofA, ofB string) {
	first, second := []rune(a), []rune(b)
	common := 0
	for common < min(len(first), len(second)) && first[common] == second[common] {
		common++
	}
	cut := func(text []rune) string {
		if from := common - maxShownLength/4; from > 0 {
			text = slices.Concat([]rune("…"), text[from:])
		}
		if len(text) > maxShownLength {
			return string(text[:maxShownLength]) + "…"
		}
		return string(text)
	}
	return cut(first), cut(second)
}

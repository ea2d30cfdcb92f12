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

// showAnswer returns the outputs of a read as text, unless they may be secret.
func (w *pastWork) showAnswer(pc pastCall, outputs cty.Value) string {
	if w.engine.mayBeSecret(w.book, pc.node, pc.call.args, outputs) {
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

package secret

import "github.com/zclconf/go-cty/cty"

// Spread marks all parts of a value that is secret as a whole, so that they stay secret when it is taken apart.
func Spread(v cty.Value) cty.Value {
	if !v.HasMark(Mark) {
		return v
	}
	plain, _ := v.UnmarkDeep()
	mark := func(_ cty.Path, part cty.Value) (cty.Value, error) {
		if part.Type().IsSetType() && part.IsKnown() && !part.IsNull() { // the items of a set cannot have marks
			set, _ := part.Unmark()
			return Spread(cty.TupleVal(set.AsValueSlice()).Mark(Mark)), nil
		}
		return part.Mark(Mark), nil
	}
	marked, _ := cty.Transform(plain, mark) // mark does not fail
	return marked
}

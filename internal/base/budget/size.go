package budget

import (
	"math/big"

	"github.com/zclconf/go-cty/cty"
)

// elementSize is what each value counts besides the bytes of its string.
const elementSize = 64

// maxExponent is the binary exponent of the largest number that a source may hold: maxDigits before the "e" and as many by it.
const maxExponent = 2 * maxDigits * 10 / 3

// size describes a value as if none of its parts were shared.
type size struct {
	bytes      int64
	depth      int
	hugeNumber bool
}

// sizeOf measures a value. It stops as soon as the value is larger than limit or too deep.
func sizeOf(v cty.Value, limit int64) size {
	var s size
	s.addValue(v, 0, limit)
	return s
}

// add counts one element, and reports whether to go on.
func (s *size) add(depth int, limit int64) bool {
	s.bytes += elementSize
	s.depth = max(s.depth, depth)
	return s.bytes <= limit && s.depth <= maxNesting
}

func (s *size) addValue(v cty.Value, depth int, limit int64) {
	v, _ = v.Unmark()
	switch t := v.Type(); {
	case v.IsNull() || !v.IsKnown() || t.IsCollectionType() && v.LengthInt() == 0:
		s.addType(t, depth, limit)
	case !s.add(depth, limit):
	case t == cty.String:
		s.bytes += int64(len(v.AsString()))
	case t == cty.Number:
		s.hugeNumber = s.hugeNumber || isHuge(v)
	case t.IsListType(), t.IsTupleType():
		s.addSequence(v, depth+1, limit)
	case t.IsObjectType():
		for name := range t.AttributeTypes() { // an iterator would sort the names
			s.bytes += int64(len(name))
			s.addValue(v.GetAttr(name), depth+1, limit)
		}
	case v.CanIterateElements():
		for it := v.ElementIterator(); s.bytes <= limit && it.Next(); {
			key, item := it.Element()
			if t.IsMapType() {
				s.bytes += int64(len(key.AsString()))
			}
			s.addValue(item, depth+1, limit)
		}
	}
}

// addSequence counts the elements of a list or tuple. An iterator would allocate a number for each index.
func (s *size) addSequence(v cty.Value, depth int, limit int64) {
	index := new(big.Float)
	key := cty.NumberVal(index) // Index does not keep its key, so the key may change.
	for i, n := 0, v.LengthInt(); i < n && s.bytes <= limit; i++ {
		index.SetInt64(int64(i))
		s.addValue(v.Index(key), depth, limit)
	}
}

// Most numbers lie between these, and need not be copied to see their exponent.
var smallNumber, largeNumber = cty.NumberFloatVal(0x1p-64), cty.NumberFloatVal(0x1p64)

// isHuge reports whether a number has too many digits, before or after its point.
func isHuge(number cty.Value) bool {
	if number.GreaterThan(smallNumber) == cty.True && number.LessThan(largeNumber) == cty.True {
		return false
	}
	exponent := number.AsBigFloat().MantExp(nil)
	return max(exponent, -exponent) > maxExponent
}

// addType counts a value without content by its type, which can be doubled just like a value.
func (s *size) addType(t cty.Type, depth int, limit int64) {
	switch {
	case !s.add(depth, limit):
	case t.IsObjectType():
		for _, attr := range t.AttributeTypes() {
			s.addType(attr, depth+1, limit)
		}
	case t.IsTupleType():
		for _, item := range t.TupleElementTypes() {
			s.addType(item, depth+1, limit)
		}
	case t.IsCollectionType():
		s.addType(t.ElementType(), depth+1, limit)
	}
}

package schema

import (
	"math/big"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// lostSpelling flags a number whose text differs from what its author wrote, such as 0644 or 8.10. The flag is the number's
// rounding mode. That mode follows the number through variables and collections, and affects no comparison, calculation or
// encoding. A cty mark would have to be removed wherever a number is read.
const lostSpelling = big.ToNearestAway

// WrittenAs returns the same number. If the number's text is not the written text, string arguments refuse the result.
func WrittenAs(number cty.Value, written string) cty.Value {
	n := number.AsBigFloat()
	if whole, accuracy := n.Int(nil); accuracy == big.Exact && whole.String() == written {
		return number
	}
	const maxExponent = 1024 // the text of a larger number is slow to compute
	if exponent := n.MantExp(nil); max(exponent, -exponent) < maxExponent && n.Text('f', -1) == written {
		return number
	}
	return cty.NumberVal(n.SetMode(lostSpelling))
}

// convertToText converts a number or boolean for a field of free text. It returns false after it has reported a problem.
func (d *decoder) convertToText(f *Field, k kind, v cty.Value, path cty.Path) (cty.Value, bool) {
	isFreeText := (k == kindString || k == kindText || k == kindPath) && len(f.OneOf) == 0
	if !isFreeText || d.strict || isNull(v) {
		return v, true
	}
	plain, marks := v.Unmark()
	isNumber := plain.Type() == cty.Number
	isWord := plain.Type() == cty.Bool && f.API == "" // Proxmox VE writes 1 and 0
	if !plain.IsKnown() || (!isNumber && !isWord) {
		return v, true
	}
	if isNumber && plain.AsBigFloat().Mode() == lostSpelling {
		d.report(path, diag.WrongType, "%s must be a string, and this number would change as text: 0644 becomes 644, 8.10 becomes 8.1, "+
			"and 5-9 becomes -4. Put the number in quotes where it is defined.", d.subject(path))
		return v, false
	}
	text, _ := convert.Convert(plain, cty.String) // every number and boolean has a text
	return text.WithMarks(marks), true
}

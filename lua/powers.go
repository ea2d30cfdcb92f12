package lua

import "math"

// Go's powers and logarithms can be wrong in the last few bits, whereas C's are almost always correctly rounded.
// Scripts would notice: math.floor(math.log10(1000)) would be 2. This file computes them in double-double arithmetic,
// and rounds once.

// doubleDouble represents the number high + low, where low is the rounding error of high. It has about twice the
// precision of a float64.
type doubleDouble struct{ high, low float64 }

// Each hexadecimal number is the constant rounded to a float64. Go subtracts constants with more precision, which
// leaves the rounding error.
var (
	ln2      = doubleDouble{math.Ln2, math.Ln2 - 0x1.62e42fefa39efp-1}
	log10OfE = doubleDouble{math.Log10E, math.Log10E - 0x1.bcb7b1526e50ep-2}
)

// maxExponent is the largest x for which neither e^x nor e^-x leaves the normal numbers.
const maxExponent = 708

// power computes x^y as e^(y ln x), except where math.Pow is already right.
func power(x, y float64) float64 {
	if y == 2 {
		return x * x
	}
	rough := math.Pow(x, y)
	integers := x == math.Trunc(x) && y == math.Trunc(y) && y >= 0
	exact := integers && math.Abs(rough) < 1<<54
	isSpecialCase := y == 0 || y == 0.5 || math.Abs(x) == 1 // math.Pow returns ±1 or a square root
	if exact || isSpecialCase || !positiveAndFinite(math.Abs(rough)) {
		return rough
	}
	return math.Copysign(preciseLog(math.Abs(x)).times(doubleDouble{high: y}).exp(), rough)
}

func exponential(x float64) float64 {
	if math.Abs(x) < maxExponent {
		return doubleDouble{high: x}.exp()
	}
	return math.Exp(x)
}

func logarithm(x float64) float64 {
	if !positiveAndFinite(x) {
		return math.Log(x)
	}
	return preciseLog(x).high
}

func decimalLogarithm(x float64) float64 {
	if !positiveAndFinite(x) {
		return math.Log(x)
	}
	return preciseLog(x).times(log10OfE).high
}

func positiveAndFinite(x float64) bool { return x > 0 && x <= math.MaxFloat64 }

// exactSum adds two numbers and keeps the rounding error (Knuth's TwoSum).
func exactSum(a, b float64) doubleDouble {
	sum := a + b
	fromB := sum - a
	return doubleDouble{sum, (a - (sum - fromB)) + (b - fromB)}
}

func (a doubleDouble) plus(b doubleDouble) doubleDouble {
	sum := exactSum(a.high, b.high)
	return exactSum(sum.high, sum.low+a.low+b.low)
}

func (a doubleDouble) times(b doubleDouble) doubleDouble {
	// The conversion makes the compiler round the product, instead of fusing it with a later addition. math.FMA then gives
	// the exact error of that rounding.
	product := float64(a.high * b.high)
	return exactSum(product, math.FMA(a.high, b.high, -product)+a.high*b.low+a.low*b.high)
}

func reciprocal(x float64) doubleDouble { return doubleDouble{1 / x, math.FMA(-1/x, x, 1) / x} }

// expMinusOne sums the series of e^a - 1, for a between -ln(2)/2 and ln(2)/2.
func (a doubleDouble) expMinusOne() doubleDouble {
	var sum doubleDouble
	for n := 17.0; n >= 1; n-- {
		sum = sum.plus(doubleDouble{high: 1}).times(a.times(reciprocal(n)))
	}
	return sum
}

// exp computes e^a as 2^doublings * e^rest, where rest is small enough for expMinusOne.
func (a doubleDouble) exp() float64 {
	doublings := math.Round(a.high / math.Ln2)
	rest := a.plus(ln2.times(doubleDouble{high: -doublings}))
	return math.Ldexp(rest.expMinusOne().plus(doubleDouble{high: 1}).high, int(doublings))
}

// preciseLog improves math.Log of a positive, finite number by one step of Newton's method.
func preciseLog(x float64) doubleDouble {
	fraction, doublings := math.Frexp(x)
	if fraction < math.Sqrt2/2 {
		fraction, doublings = 2*fraction, doublings-1
	}
	guess := math.Log(fraction)
	excess := doubleDouble{high: guess}.expMinusOne().plus(doubleDouble{high: 1 - fraction})
	return exactSum(guess, -excess.high/fraction).plus(ln2.times(doubleDouble{high: float64(doublings)}))
}

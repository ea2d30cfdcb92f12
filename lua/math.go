package lua

import (
	"hash/fnv"
	"math"
	"math/rand/v2"

	lua "github.com/yuin/gopher-lua"
)

// This file implements Lua's math library. The generators behind math.random derive from the run's seed, so that a resumed script
// draws the same numbers as in its first attempt.
//
// Go's powers and logarithms can be wrong in the last few bits, whereas C's are almost always correctly rounded. Scripts would
// notice: math.floor(math.log10(1000)) would be 2. So they are computed in double-double arithmetic, and rounded once.

const radiansPerDegree = math.Pi / 180

// mathFunctions returns the functions of Lua's math library, except those for random numbers.
func mathFunctions() map[string]lua.LGFunction {
	return map[string]lua.LGFunction{
		"abs":   ofOneNumber(math.Abs),
		"acos":  ofOneNumber(func(x float64) float64 { return math.Atan2(otherLeg(x), x) }),
		"asin":  ofOneNumber(func(x float64) float64 { return math.Atan2(x, otherLeg(x)) }),
		"atan":  ofOneNumber(math.Atan),
		"atan2": ofTwoNumbers(func(y, x float64) float64 { return math.Copysign(math.Atan2(y, x), y) }),
		"ceil":  ofOneNumber(math.Ceil),
		"cos":   ofOneNumber(math.Cos),
		"cosh":  ofOneNumber(math.Cosh),
		"deg":   ofOneNumber(func(x float64) float64 { return x / radiansPerDegree }),
		"exp":   ofOneNumber(exponential),
		"floor": ofOneNumber(math.Floor),
		"fmod":  ofTwoNumbers(math.Mod),
		"frexp": frexp,
		"ldexp": ldexp,
		"log":   ofOneNumber(logarithm),
		"log10": ofOneNumber(decimalLogarithm),
		"max":   extreme(func(a, b float64) bool { return a > b }),
		"min":   extreme(func(a, b float64) bool { return a < b }),
		"mod":   ofTwoNumbers(math.Mod),
		"modf":  modf,
		"pow":   ofTwoNumbers(power),
		"rad":   ofOneNumber(func(x float64) float64 { return x * radiansPerDegree }),
		"sin":   ofOneNumber(math.Sin),
		"sinh":  ofOneNumber(math.Sinh),
		"sqrt":  ofOneNumber(math.Sqrt),
		"tan":   ofOneNumber(math.Tan),
		"tanh":  ofOneNumber(math.Tanh),
	}
}

// otherLeg returns sqrt(1 - x²), the second leg of a right triangle with the leg x and the hypotenuse 1. Lua's asin and acos
// are computed from both legs, because Go's math.Asin and math.Acos lose precision when x is near 1.
func otherLeg(x float64) float64 { return math.Sqrt((1 - x) * (1 + x)) }

func ofOneNumber(f func(float64) float64) lua.LGFunction {
	return func(l *lua.LState) int {
		l.Push(lua.LNumber(f(checkNumber(l, 1))))
		return 1
	}
}

func ofTwoNumbers(f func(a, b float64) float64) lua.LGFunction {
	return func(l *lua.LState) int {
		l.Push(lua.LNumber(f(checkNumber(l, 1), checkNumber(l, 2))))
		return 1
	}
}

func extreme(beats func(a, b float64) bool) lua.LGFunction {
	return func(l *lua.LState) int {
		best, winner := checkNumber(l, 1), 1
		for arg, last := 2, l.GetTop(); arg <= last; arg++ {
			if n := checkNumber(l, arg); beats(n, best) {
				best, winner = n, arg
			}
		}
		if v := l.Get(winner); is[lua.LNumber](v) {
			l.Push(v) // a new value would be allocated
		} else {
			l.Push(lua.LNumber(best))
		}
		return 1
	}
}

func frexp(l *lua.LState) int {
	fraction, exponent := math.Frexp(checkNumber(l, 1))
	l.Push(lua.LNumber(fraction))
	l.Push(lua.LNumber(exponent))
	return 2
}

func ldexp(l *lua.LState) int {
	l.Push(lua.LNumber(math.Ldexp(checkNumber(l, 1), checkInt(l, 2))))
	return 1
}

func modf(l *lua.LState) int {
	whole, fraction := math.Modf(checkNumber(l, 1))
	if math.IsInf(whole, 0) {
		fraction = math.Copysign(0, whole)
	}
	l.Push(lua.LNumber(whole))
	l.Push(lua.LNumber(fraction))
	return 2
}

// randomOf returns the random number generator of a Lua thread. In a runbook, each step and each item of parallel() has
// its own generator, so the numbers depend neither on which steps a resume skips nor on the order of the items.
func (s *session) randomOf(l *lua.LState) *rand.Rand {
	if s.random[s.randomScope(l)] == nil {
		s.seedRandom(l, 0)
	}
	return s.random[s.randomScope(l)]
}

// randomScope names the step or item of parallel() that a thread is in. It is "" outside a runbook.
func (s *session) randomScope(l *lua.LState) string {
	if s.root == nil {
		return ""
	}
	return s.scopeOf(l).Name()
}

// seedRandom restarts the thread's generator. scriptSeed is the argument of math.randomseed, or 0.
func (s *session) seedRandom(l *lua.LState, scriptSeed uint64) {
	scope, seed := s.randomScope(l), s.call.Seed
	if scope != "" {
		sum := fnv.New64a()
		_, _ = sum.Write([]byte(scope))
		seed ^= sum.Sum64()
	}
	if s.random == nil {
		s.random = map[string]*rand.Rand{}
	}
	s.random[scope] = rand.New(rand.NewPCG(seed, scriptSeed)) //nolint:gosec // math.random must repeat for a seed
}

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

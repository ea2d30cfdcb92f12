package lua

import (
	"math"

	lua "github.com/yuin/gopher-lua"
)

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
		best := checkNumber(l, 1)
		for arg := 2; arg <= l.GetTop(); arg++ {
			if n := checkNumber(l, arg); beats(n, best) {
				best = n
			}
		}
		l.Push(lua.LNumber(best))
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

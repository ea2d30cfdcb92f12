package budget

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/tryfunc"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"
)

var small = Limits{Memory: 256 << 10, Total: 256 << 10, Time: time.Minute}

func parse(t *testing.T, src string) hclsyntax.Expression {
	t.Helper()
	expr, diags := hclsyntax.ParseExpression([]byte(src), "x.hcl", hcl.InitialPos)
	require.Empty(t, diags)
	return expr
}

func testScope() *hcl.EvalContext {
	doubled, deep := cty.True, cty.True
	for range maxNesting {
		deep = cty.TupleVal([]cty.Value{deep})
	}
	for range 60 {
		doubled = cty.TupleVal([]cty.Value{doubled, doubled})
	}
	return &hcl.EvalContext{
		Variables: map[string]cty.Value{
			"text": cty.StringVal(strings.Repeat("x", 100<<10)), "lines": cty.StringVal(strings.Repeat("a\n", 5000)),
			"brackets": cty.StringVal(strings.Repeat("[", 200) + strings.Repeat("]", 200)),
			"hidden":   cty.StringVal("s").Mark("secret"), "later": cty.DynamicVal,
			"doubled": doubled, "typed": cty.UnknownVal(doubled.Type()), "deep": deep,
		},
		Functions: map[string]function.Function{
			"range": stdlib.RangeFunc, "format": stdlib.FormatFunc, "join": stdlib.JoinFunc, "length": stdlib.LengthFunc,
			"strlen": stdlib.StrlenFunc, "try": tryfunc.TryFunc, "can": tryfunc.CanFunc,
		},
	}
}

// calling is a function of any arguments that calls do.
func calling(do func()) function.Function {
	return function.New(&function.Spec{
		VarParam: &function.Parameter{Type: cty.DynamicPseudoType},
		Type:     function.StaticReturnType(cty.Bool),
		Impl:     func([]cty.Value, cty.Type) (cty.Value, error) { do(); return cty.True, nil },
	})
}

func TestResultsAndErrorsAreThoseOfHCL(t *testing.T) {
	for _, src := range []string{
		`{ a = 1, ("b") = -2, "c${1}" = [!true, null] }`, `{ a.b = 1 }`, `{ for i, v in ["a", "a"] : v => i... if i >= 0 }`,
		`[{ a = [{ b = 1 }] }][*].a[*].b`, `"%{for i in range(3)}${i}%{if i < 2},%{endif}%{endfor}"`, `"${[1]}"`, `range(5)[1 + 1]`,
		`format("%s-%03d", [hidden, 4]...)`, `format(later...)`, `format(1...)`, `format()`, `join(null, [])`, `"a${later}"`, `nothing(missing)`,
		`try(missing, 1)`, `can([][0])`, `try([later], 1)`, `true ? 1 : missing`, `false && missing`, `join(",", missing)`, `1 / 0`,
		`length(range(1024))`, `[for i in range(3) : strlen("-${text}")]`,
	} {
		want, wantDiags := parse(t, src).Value(testScope())
		got, diags := New(t.Context(), small).Evaluate(parse(t, src), testScope())
		require.True(t, want.RawEquals(got), "%s: %#v", src, got)
		require.Equal(t, wantDiags.Error(), diags.Error(), src)
	}
}

func TestValuesBeyondTheLimitsAreRefused(t *testing.T) {
	for src, want := range map[string]string{
		`"${text}${text}${text}"`:        "Value too large",
		`{ a = text, b = [text, text] }`: "Value too large",
		`[for a in range(999) : [for b in range(999) : [for c in range(999) : 1]]]`: "Value too large",
		`"%{for a in range(999)}${text}%{endfor}"`:                                  "Value too large",
		`try([text, text, text], 1)`:                                                "Value too large",
		`true ? 1 : [text, text, text][0]`:                                          "Value too large",
		`[doubled]`:                                                                 "Value too large",
		`[typed]`:                                                                   "Value too large",
		`[deep]`:                                                                    "Nested too deeply",
		`1e400 * 1e400 * 1e400`:                                                     "Number too large",
		`[1e-400 * 1e-400 * 1e-400]`:                                                "Number too large",
	} {
		_, diags := New(t.Context(), small).Evaluate(parse(t, src), testScope())
		require.Len(t, diags, 1, src)
		require.Equal(t, want, diags[0].Summary, src)
	}
}

func TestFunctionsThatWouldFillTheMemoryAreNotCalled(t *testing.T) {
	for src, want := range map[string]bool{
		`format("%2000000000s", "x")`: false, `format(["%.2000000000f", 1]...)`: false, `format("%[1]s%[1]s%[1]s", text)`: false,
		`format("%%2000000000s %20s", text)`: true,
		`formatlist("%s%d", text, range(9))`: false, `formatlist("%9d", range(500))`: true,
		`format("%d", "1e600000000")`: false, `format("%s", "1e600000000")`: true,
		`indent(2000000000, "x")`: false, `indent("100", lines)`: false, `indent(2, lines)`: true,
		`join(text, range(9))`: false, `join(",", range(500))`: true,
		`split("", text)`: false, `split(",", text)`: true,
		`replace(lines, "a", lines)`: false, `replace(lines, "/./", lines)`: false, `replace(lines, "/^a/", lines)`: true,
		`regexall(".", lines)`: false, `regexall("b", lines)`: true,
		`setproduct(range(99), range(99))`: false, `setproduct(range(9), range(9))`: true,
		`csvdecode(lines)`: false, `csvdecode("a,b\n1,2\n")`: true,
		`jsondecode(brackets)`: false, `jsondecode("\"${brackets}\"")`: true,
		`yamldecode(lines)`: false, `yamldecode("[&a x, *a]")`: true,
	} {
		called, scope := false, testScope()
		name, _, _ := strings.Cut(src, "(")
		scope.Functions[name] = calling(func() { called = true })
		_, diags := New(t.Context(), small).Evaluate(parse(t, src), scope)
		require.Equal(t, want, called, src)
		require.Equal(t, want, !diags.HasErrors(), src)
	}
}

func TestSlowEvaluationsEnd(t *testing.T) {
	for _, src := range []string{`[for i in range(500) : slow()]`, `stuck(text)`} {
		for want, after := range map[string]time.Duration{"Interrupted": 5 * time.Second, "Evaluation too slow": time.Hour} {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), after)
				defer cancel()
				scope, start := testScope(), time.Now()
				scope.Functions["slow"] = calling(func() { <-time.After(time.Second) })
				scope.Functions["stuck"] = calling(func() { <-t.Context().Done() })
				_, diags := New(ctx, small).Evaluate(parse(t, src), scope)
				require.Len(t, diags, 1, src)
				require.Equal(t, want, diags[0].Summary, src)
				require.WithinDuration(t, start.Add(min(after, small.Time)), time.Now(), time.Second, src)
			})
		}
	}
}

// evaluator puts a body under a budget, and returns a function that evaluates an attribute to the summary of its error.
func evaluator(t *testing.T, b *Budget, src string) func(name string) string {
	t.Helper()
	file, diags := hclsyntax.ParseConfig([]byte(src), "x.hcl", hcl.InitialPos)
	require.Empty(t, diags)
	b.Apply(file.Body)
	attrs, _ := file.Body.JustAttributes()
	return func(name string) string {
		if _, diags := attrs[name].Expr.Value(testScope()); diags.HasErrors() {
			return diags[0].Summary
		}
		return ""
	}
}

func TestTheTotalCountsEachAttributeOnceAndStopsTheLoad(t *testing.T) {
	b := New(t.Context(), small)
	eval := evaluator(t, b, "a = [text]\nb = [text]\nc = [text]\nd = 1 + 1\n")
	require.Empty(t, eval("a")+eval("a")+eval("a")+eval("b"))
	require.Equal(t, "Site too large", eval("c"))
	require.Equal(t, "Site too large", eval("d"))
	b.StopCounting()
	b.Loaded()
	require.Empty(t, eval("d"))
}

func TestAnInterruptStopsALoadButNoQuickExpressionOfARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		b := New(ctx, small)
		eval := evaluator(t, b, "a = [text, text]\n")
		<-ctx.Done()
		require.Equal(t, "Interrupted", eval("a"))
		b.Loaded()
		require.Empty(t, eval("a"))
	})
}

func TestOrdinaryFilesAreLexedOnce(t *testing.T) {
	require.True(t, clearlyWithinLimits([]byte("# it's \"odd\nhost \"a\" {\n  v = { n = [1, 2.5], t = \"é \\\" ${f(\"}\")} $HOME 5%\" } // (\n}\n")))
}

// The parts are repeated, so that a short input reaches the limits.
func FuzzPrescanAcceptsNothingThatTheLexerRefuses(f *testing.F) {
	for _, seed := range [][2]string{
		{"[", "]"}, {`["]",`, "]"}, {"(#)\n", ")"}, {"(/*)*/", "/*(*/)"}, {`"${`, `}"`}, {`"%{if `, `}"`}, {`("$${",`, ")"}, {`("\"$",`, ")"},
		{"(<<E\n)\nE\n", ")"}, {"!!!!!!!!!!", ""}, {"!!!!!!!!!!#\n", ""}, {"1111", ""}, {"1e999,", ""},
	} {
		f.Add("a = ", seed[0], seed[1], "\n")
	}
	f.Fuzz(func(t *testing.T, head, opening, closing, tail string) {
		src := []byte(head + strings.Repeat(opening, maxNesting+1) + strings.Repeat(closing, maxNesting+1) + tail)
		if clearlyWithinLimits(src) {
			tokens, _ := hclsyntax.LexConfig(src, "x.hcl", hcl.InitialPos)
			require.Empty(t, checkTokens(tokens))
		}
	})
}

func TestATupleIsAsLargeAsAWalkThroughItFinds(t *testing.T) {
	for _, src := range []string{
		`[]`, `[1, null, lines, [later, hidden], { a = [] }]`, `[for a in range(4) : [for b in range(a) : [b, "x${b}"] if b != 1]]`,
		`[for a in [] : a]`, `{ for a in ["x", "y"] : a => [a] }`, `[for a in later : a]`, `[true ? [1] : [2]]`,
	} {
		m := &meter{budget: New(t.Context(), small)}
		v, diags := m.run(parse(t, src), testScope())
		require.Empty(t, diags, src)
		require.Equal(t, sizeOf(v, small.Memory).bytes, m.held, src)
	}
}

package budget_test

import (
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/budget"
	"github.com/stretchr/testify/require"
)

func TestAKeyWithTwoValuesIsAnErrorWithBothPlaces(t *testing.T) {
	for source, wrong := range map[string]bool{
		"{ a = 1\n a = 2 }":                         true,
		"[{ b = { 1 = 1\n \"1\" : 2 } }]":           true,
		"true ? {} : { a = 1\n a = 2 }":             true,
		"[for k in [\"a\"] : { (k) = 1\n a = 2 }]":  true,
		"[for k in [\"a\"] : { (k) = 1\n a = 1 }]":  false,
		"[for k in [\"a\"] : { k = 1\n (k) = 2 }]":  false,
		"{ a = 1\n a = 1\n b = { a = 2 }\n A = 3 }": false,
	} {
		src := []byte("x = " + source + "\n")
		file, problems := hclsyntax.ParseConfig(src, "site.hcl", hcl.InitialPos)
		require.Empty(t, problems)
		body, _ := file.Body.(*hclsyntax.Body)
		if problems = budget.CheckKeys(body, src); problems == nil {
			_, problems = budget.New(t.Context(), budget.Default()).Evaluate(body.Attributes["x"].Expr, nil)
		}
		require.Equal(t, wrong, problems.HasErrors(), source)
		if wrong {
			require.Equal(t, 2, problems[0].Subject.Start.Line)
			require.Contains(t, problems[0].Detail, "is also set at site.hcl:1")
		}
	}
}

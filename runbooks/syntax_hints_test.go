package runbooks_test

import (
	"testing"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestAPastedCharacterIsNamed(t *testing.T) {
	for line, want := range map[string]string{
		"a =\u00a01":          "a no-break space (U+00A0)",
		"\u00a0\u00a0a = 1":   "a no-break space (U+00A0)",
		"a = 1\u2009":         "a typographic space (U+2009)",
		"a\u200b = 1":         "a zero-width space (U+200B)",
		"a = [\"x\",\ufeff1]": "a zero-width space (U+FEFF)",
		"a = “x”":             "a typographic quote (U+201C)",
		"a = ‘x’":             "a typographic quote (U+2018)",
		"a = \"x”":            "a typographic quote (U+201D)",
		"a = 2 – 1":           "a typographic dash (U+2013)",
	} {
		diags := runbooks.CheckSyntax([]byte("locals {\n"+line+"\n}\n"), "site.hcl")
		require.Len(t, diags, 1, line)
		require.Contains(t, diags[0].Detail, want)
		require.Equal(t, 2, diags[0].Subject.Start.Line)
	}
}

func TestACharacterInAStringOrCommentIsNotBlamed(t *testing.T) {
	for _, line := range []string{"a = \"x –\u00a0“y”\" z", "a = x y # –\u00a0“z”"} {
		diags := runbooks.CheckSyntax([]byte("locals {\n"+line+"\n}\n"), "site.hcl")
		require.NotEmpty(t, diags)
		require.NotContains(t, diags[0].Detail, "U+")
	}
}

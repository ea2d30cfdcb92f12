package docwidth

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFit(t *testing.T) {
	// Words of these widths.
	a, b, c := strings.Repeat("a", 100), strings.Repeat("b", 100), strings.Repeat("c", 119)
	for name, page := range map[string]struct{ given, want string }{
		"a short line":  {a + " and more than thirty further columns\n", a + " and more than thirty further columns\n"},
		"a code block":  {"```\n" + a + " " + b + "\n```\n", "```\n" + a + " " + b + "\n```\n"},
		"a paragraph":   {a + " " + b + " end\n", a + "\n" + b + " end\n"},
		"a list item":   {"- " + a + " " + b + "\n", "- " + a + "\n  " + b + "\n"},
		"a code span":   {a + " `x " + b + "`\n", a + "\n`x " + b + "`\n"},
		"no false list": {c + " 9. " + b + "\n", c + " 9.\n" + b + "\n"},
		"a table row":   {"| " + a + " " + b + " |\n", "| " + a + " " + b + " |\n"},
	} {
		require.Equal(t, page.want, Fit(page.given), name)
		require.Equal(t, page.want, Fit(page.want), name)
	}
}

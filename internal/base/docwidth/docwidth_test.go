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
		"a row keeps the sentences that fit": {
			"| `n` | " + a + ". " + b + ". |\n| `m` | short |\n\nnext\n",
			"| `n` | " + a + ". More below. |\n| `m` | short |\n\n- `n`: " + b + ".\n\nnext\n",
		},
		"a row of one sentence, with a bar": {
			"| `n` | " + a + ` \| ` + b + " |\n",
			"| `n` | " + a + ` \| … More below. |` + "\n\n- `n`: " + a + " |\n  " + b + "\n",
		},
		"a row of one sentence keeps the clauses that fit": {
			"| `n` | one: " + a + ", or " + b + " |\n",
			"| `n` | one: " + a + " … More below. |\n\n- `n`: one: " + a + ", or\n  " + b + "\n",
		},
	} {
		require.Equal(t, page.want, Fit(page.given), name)
		require.Equal(t, page.want, Fit(page.want), name)
	}
}

package runbooks_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

// TestFunctionsPage evaluates the examples of the reference page, and requires one example for each function.
func TestFunctionsPage(t *testing.T) {
	const page, longest = "../docs/reference/functions.md", 36
	source, err := os.ReadFile("testdata/functions.txt")
	require.NoError(t, err)
	example := regexp.MustCompile("^\\| `((\\w+)\\(.*\\))` \\|")
	var names []string
	var text strings.Builder
	for line := range strings.Lines(string(source)) {
		m := example.FindStringSubmatch(line)
		if m != nil {
			names = append(names, m[2])
		}
		if strings.Contains(line, "RESULT") {
			result, problems := echo(t, m[1])
			require.Empty(t, problems)
			if len(result) > longest {
				result = result[:longest/2] + `…"`
			}
			line = strings.Replace(line, "RESULT", "`"+result+"`", 1)
		}
		text.WriteString(line)
	}
	require.ElementsMatch(t, runbooks.FunctionNames(), names)
	if *update {
		require.NoError(t, os.WriteFile(page, []byte(text.String()), 0o644))
	}
	current, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Equal(t, text.String(), string(current), "run make generate")
}

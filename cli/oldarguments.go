package cli

import (
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/runbooks"
)

// oldArgumentsHint follows a listing that leaves the old override arguments out.
const oldArgumentsHint = "To accept a known problem, use --accept NAME. Some older arguments can also accept problems. To see them, add -v."

// withoutOldArguments removes the old override arguments and their uses from the source of a built-in runbook. The
// result does what the original does when none of them is set. Each use in those sources is on one line.
func withoutOldArguments(runbook string, source []byte) []byte {
	var names []string
	for _, a := range runbooks.BuiltInArguments(runbook) {
		if a.Group == checks.OldGroup {
			names = append(names, a.Name)
		}
	}
	if len(names) == 0 {
		return source
	}
	old := "(?:" + strings.Join(names, "|") + ")"
	for _, edit := range []struct{ pattern, replacement string }{
		{`(?ms)^  argument "` + old + `" \{\n.*?^  \}\n`, ""},
		{`concat\(arg\.` + old + `, (\[.*\])\)`, "$1"}, // the runbook's own entries stay
		{`(?m)^.*\barg\.` + old + `\b.*\n`, ""},
		{`(?m)^  # Overrides.*\n\n`, ""},
		{`\n\n+(\n| *\})`, "\n$1"},
	} {
		source = regexp.MustCompile(edit.pattern).ReplaceAll(source, []byte(edit.replacement))
	}
	return hclwrite.Format(source)
}

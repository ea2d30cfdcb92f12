package report

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func reviewMarkdown(t *testing.T, text string, l Look) string {
	t.Helper()
	hosts := []engine.HostPlan{{Host: "a", Changes: []module.Change{{Summary: text, Before: "a\n", After: text}}}}
	plan := &engine.Plan{Runbook: "site", Tasks: []engine.TaskPlan{{Step: text, Module: "file", Hosts: hosts}}}
	var out strings.Builder
	r := Review{Plan: plan, Summary: text, Flags: text, Warnings: []string{text}, NotRun: []string{text}}
	require.NoError(t, r.Markdown(&out, l))
	return out.String()
}

func TestReviewKeepsForeignTextInCode(t *testing.T) {
	for _, text := range []string{"@all", "x\n```\n@all", "x\n`````\n</details>@all", "x\n``\x1b[0m`\n@all", "x\r```\r@all"} {
		fence := ""
		for line := range strings.Lines(strings.ReplaceAll(reviewMarkdown(t, text, Look{}), "\r", "\n")) {
			switch line = strings.TrimSpace(line); {
			case fence == "" && strings.HasPrefix(line, "```"):
				fence = strings.TrimSuffix(line, "text")
			case fence == "":
				require.NotContains(t, line, "@all", "%q", text)
			case strings.HasPrefix(line, fence):
				fence = ""
			}
		}
		require.Empty(t, fence)
	}
	require.Equal(t, "`` a` @all ``", codeSpan("a`\n@all"))
}

func TestReviewFitsAComment(t *testing.T) {
	long := strings.Repeat("a line of a long script\n", 3000)
	cut := reviewMarkdown(t, long, Look{})
	require.Less(t, len(cut), 65536)
	require.Contains(t, cut, "Shortened to fit")
	require.NotContains(t, reviewMarkdown(t, long, Look{Whole: true}), "Shortened to fit")
}

package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/changelog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestChangelogsBeginWithWhatMatters(t *testing.T) {
	entries := []changelog.Entry{{Version: "2", Lines: slices.Repeat([]string{"No changes."}, 50)}}
	r := changelog.Report{Sources: []changelog.Source{
		{Name: "a", Urgency: "high", CVEs: []string{"CVE-2026-1000"}, Entries: entries},
		{Name: "b", Missing: "404"},
		{Name: "c", Missing: "404"},
	}}
	for lines, look := range map[int]Look{0: {Summary: true}, 39: {}, 50: {Whole: true}} {
		var out strings.Builder
		require.NoError(t, Changelogs(&out, r, look))
		assert.Contains(t, out.String(), "2 not available.\n  high  a  CVE-2026-1000\n! Not available (404): b, c\n")
		assert.Equal(t, lines, strings.Count(out.String(), "\n  | No changes."))
	}
}

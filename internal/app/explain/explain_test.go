package explain

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEachCheckHasOneCompletePage(t *testing.T) {
	var wanted, present []string
	for _, p := range All() {
		wanted = append(wanted, p.Check+".md")
		assert.NotContains(t, []string{p.Summary, p.Investigate, p.Fix, p.Risk}, "", p.Check)
	}
	files, err := pages.ReadDir("pages")
	require.NoError(t, err)
	for _, f := range files {
		present = append(present, f.Name())
	}
	assert.ElementsMatch(t, wanted, present)
}

func TestTheTerminalGetsAllOfAPageAndTheReferenceNoSpecialCase(t *testing.T) {
	reference, withSpecialCases := Reference(), 0
	for _, p := range All() {
		assert.Contains(t, reference, "\n## "+p.Check+"\n")
		assert.Contains(t, reference, p.Summary)
		for _, name := range p.Names {
			assert.Contains(t, reference, name)
		}
		file, err := pages.ReadFile("pages/" + p.Check + ".md")
		require.NoError(t, err)
		for line := range strings.Lines(string(file)) {
			if !strings.HasPrefix(line, "## ") {
				assert.Contains(t, p.Text(), line, p.Check)
			}
		}
		assert.NotContains(t, p.Text(), "## ", p.Check)
		if p.Details != p.general {
			withSpecialCases++
			assert.NotContains(t, reference, p.summaryWith(p.Details), p.Check)
		}
	}
	assert.Positive(t, withSpecialCases)
}

package explain

import (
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

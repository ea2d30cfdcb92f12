package legacy

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/assert"
)

func TestAPhraseIsTranslatedOnlyWithTheSameValues(t *testing.T) {
	fill := func(pattern, value string) string { return strings.ReplaceAll(pattern, "%s", value) + " " + value }
	for _, p := range phrases {
		assert.True(t, isKnownRewording(fill(p.present, "red"), fill(p.released, "red")), p.released)
		assert.False(t, isKnownRewording(fill(p.present, "blue"), fill(p.released, "red")), p.released)
	}
}

func TestAddedFactsLeaveOldPlansToCompareTexts(t *testing.T) {
	c := module.Change{Summary: "wake alpha", Facts: AddedFacts("alpha")}
	assert.Equal(t, FactsDigestInput(module.Change{Summary: c.Summary}), FactsDigestInput(c))
	assert.Equal(t, c.Summary, WithSavedWording(c, module.Change{Summary: "wake beta"}).Summary)
}

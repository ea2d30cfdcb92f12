package stock

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNoTraitIsMisspelled(t *testing.T) {
	known := []Trait{"@drain", Inherited, Advised, UpgradeOnly, Remedy, Policy, List}
	require.ElementsMatch(t, known, slices.Collect(maps.Keys(argumentsByTrait())))
}

package health

import (
	"maps"
	"slices"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/stretchr/testify/require"
)

func TestTheCatalogueListsExactlyTheRegisteredReads(t *testing.T) {
	var listed []string
	for _, entry := range checks.OfStatus() {
		listed = append(listed, entry.Reads...)
	}
	require.ElementsMatch(t, listed, slices.Collect(maps.Keys(localByRead)))
}

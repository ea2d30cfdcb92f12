package controller

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFindingsBelongToOneLab(t *testing.T) {
	const stored = `{"real":{"time":"2026-01-01T00:00:00Z"},"earlier":{"lab_id":"a"},"current":{"lab_id":"b"}}`
	for lab, kept := range map[string]string{"": "real", "b": "current"} {
		var looks findingsCache
		require.NoError(t, json.Unmarshal([]byte(stored), &looks))
		looks.dropOtherLabs(lab)
		require.Equal(t, []string{kept}, slices.Collect(maps.Keys(looks)))
	}
}

package report

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHundredsOfEntriesAreCounted(t *testing.T) {
	after := map[string]any{}
	for i := range 301 {
		after["lib"+strconv.Itoa(i)] = "2"
	}
	require.Equal(t, []string{"(301 entries; -v shows them)"}, Look{}.objectDiff(nil, after, 80))
	require.Len(t, Look{}.objectDiff(map[string]any{"lib0": "2"}, after, 80), 300, "an unchanged entry does not count")
}

package engine

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDifferencesAreListedOnceUnderAHeading(t *testing.T) {
	require.Equal(t, []string{"old:", "  a", "  c"}, linesOnlyIn("old:", []string{"a", "b", "a", "c"}, []string{"b"}))
	require.Empty(t, linesOnlyIn("old:", []string{"b"}, []string{"b"}))
}

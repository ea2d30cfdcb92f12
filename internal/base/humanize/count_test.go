package humanize_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/stretchr/testify/require"
)

func TestCount(t *testing.T) {
	for n, want := range []string{"0 nodes", "1 node", "2 nodes"} {
		require.Equal(t, want, humanize.Count(n, "node"))
	}
}

func TestFew(t *testing.T) {
	require.Equal(t, "a, b", humanize.Few([]string{"a", "b"}, 2))
	require.Equal(t, "a, b and 1 more", humanize.Few([]string{"a", "b", "c"}, 2))
}

package memo_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/memo"
	"github.com/stretchr/testify/require"
)

func TestATextIsComputedOnceUntilTheLimitIsReached(t *testing.T) {
	m := memo.Of[string]{Limit: 2}
	var computed []string
	for _, text := range []string{"a", "b", "a", "b", "c", "c", "a"} {
		require.Equal(t, strings.ToUpper(text), m.Get(text, func(text string) string {
			computed = append(computed, text)
			return strings.ToUpper(text)
		}))
	}
	require.Equal(t, []string{"a", "b", "c", "a"}, computed)
}

package replay

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheHistoryOfAWaitDropsWhatItCannotKeep(t *testing.T) {
	for _, value := range []string{"", strings.Repeat("x", maxHistorySize)} {
		var w Wait
		for _, result := range []string{"first", value, "last"} {
			w.addToHistory([]pendingEntry{{Entry: Entry{Kind: Read, Value: result}, private: true}})
		}
		require.True(t, w.history.Incomplete)
		require.True(t, w.history.Private)
		require.Len(t, w.history.Attempts, 1)
		require.Equal(t, "last", w.history.Attempts[0].Results[0].Value)
	}
}

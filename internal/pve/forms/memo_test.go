package forms

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMemoJudgesEachTextOnceAndStaysSmall(t *testing.T) {
	var m memo
	judged := 0
	for hash := range uint64(2 * memoLimit) {
		isEven := func() bool {
			judged++
			return hash%2 == 0
		}
		for range 2 {
			require.Equal(t, hash%2 == 0, m.recall(hash, isEven))
		}
	}
	require.Equal(t, 2*memoLimit, judged)
	require.LessOrEqual(t, len(m.byHash), memoLimit)
}

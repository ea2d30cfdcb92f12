package transport_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestAFreshReadIgnoresPrefetchedAnswers(t *testing.T) {
	p := transport.NewPrefetch(&counted{})
	reads := []transport.Command{read("a")}
	for _, conn := range []transport.Conn{p, p.Together(func() (uint64, bool) { return 0, true })} {
		require.NoError(t, p.Prefetch(t.Context(), reads))
		one, err := conn.Run(transport.Afresh(t.Context()), reads[0])
		require.NoError(t, err)
		require.False(t, one.Cached)
		all, err := conn.Batch(transport.Afresh(t.Context()), reads)
		require.NoError(t, err)
		require.False(t, all[0].Cached)
	}
}

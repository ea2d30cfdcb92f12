package sshx

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestCancelledCommandReturnsItsSlotWhenTheEvictedShellEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &link{pool: &pool{limit: 1}, dead: make(chan struct{})}
		require.NoError(t, l.pool.place(t.Context(), l))
		idle := &shell{link: l, dead: make(chan struct{})}
		l.pool.back(idle)

		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, l.pool.place(cancelled, l), context.Canceled)
		synctest.Wait()
		require.Error(t, l.pool.place(cancelled, l), "the server still counts the session")

		close(idle.dead)
		synctest.Wait()
		require.NoError(t, l.pool.place(cancelled, l), "the slot is free without a wait")
	})
}

package controller

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/stretchr/testify/require"
)

func TestAnApprovalRightAfterTheAnnouncementCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := &Controller{StateDir: func() (string, error) { return dir, nil }, Now: time.Now}
		store, err := c.Store()
		require.NoError(t, err)
		run, err := store.Create(journal.Meta{Command: "apply"})
		require.NoError(t, err)
		defer run.Close()
		_, _, err = c.Approve(t.Context(), Request{}, "", true)
		require.ErrorIs(t, err, errNobodyWaits)

		paused := event.Paused{Block: "nodes", Number: 1, Answer: "pxrun approve"}
		require.NoError(t, run.Handle(t.Context(), event.Event{Seq: 1, Host: "pve1", Body: paused}))
		require.NoError(t, run.Sync(t.Context()))
		approved := make(chan error, 1)
		go func() {
			_, _, err := c.Approve(t.Context(), Request{}, "", true)
			approved <- err
		}()
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		answer, err := run.Ask(ctx, journal.Question{Number: 1, Host: "pve1"}, wait.Sleep)
		require.NoError(t, <-approved)
		require.NoError(t, err)
		require.True(t, answer.Yes)
	})
}

package scheduler

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestBrokenFilesAreReportedOnceADay(t *testing.T) {
	ticker := fleet(t, 1)
	ticker.Spawn = func(string, string) (func() error, error) { return func() error { return nil }, nil } // the review
	c, dir := ticker.Controller, filepath.Dir(ticker.Site.Files[0])
	file := filepath.Join(dir, "notify.hcl")
	good := []byte("secret \"hook\" { env = \"HOOK\" }\nnotify \"ops\" { url = secret.hook }\n")
	ticker.Site.Files = append(ticker.Site.Files, file)
	now, sent := time.Date(2000, 1, 3, 12, 0, 0, 0, time.UTC), ""
	c.View, c.Environ, c.Now = quietView{}, []string{"HOOK=logger://"}, func() time.Time { return now }
	c.Send = func(_ context.Context, _ secret.String, _, body string) error {
		sent = body
		return nil
	}
	sentAfter := func(d time.Duration) string {
		now, sent = now.Add(d), ""
		require.Error(t, ticker.Tick(t.Context()))
		return sent
	}
	require.False(t, Ticked(dir, file, now))
	for _, spoil := range []func() error{func() error { return os.WriteFile(file, []byte("{"), 0o600) }, func() error { return os.Remove(file) }} {
		require.NoError(t, os.WriteFile(file, good, 0o600))
		require.NoError(t, ticker.Tick(t.Context()))
		require.NoError(t, spoil())
		require.Empty(t, sentAfter(time.Minute))
		require.Empty(t, sentAfter(9*time.Minute))
		require.Contains(t, sentAfter(time.Minute), "pxrun schedule check")
		require.Empty(t, sentAfter(23*time.Hour))
		require.NotEmpty(t, sentAfter(time.Hour))
	}
	require.True(t, Ticked(dir, file, now.Add(time.Minute)))
	require.False(t, Ticked(dir, file, now.Add(time.Hour)))

	now = now.Add(time.Hour)
	require.NoError(t, os.WriteFile(file, good, 0o600))
	inLab, err := Load(t.Context(), c, ticker.Site)
	require.NoError(t, err)
	inLab.siteRequest.Lab = true
	require.NoError(t, inLab.keepLastGood())
	require.False(t, Ticked(dir, file, now), "the lab's timer runs no real schedule")
}

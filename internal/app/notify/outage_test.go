package notify_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

var failedStart = module.Downtime{Guest: "ct 200", Least: true, Error: "\x1b[31mno start\x1b[0m"}

func TestAFailedStartIsNotifiedWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &box{}
		sink := notify.New(notify.Options{Outbox: b.outbox(notify.Target{URL: secret.New("pager"), On: []string{"failed"}})})
		defer sink.Close()
		sentAfter := func(bodies ...event.Body) []string {
			for _, body := range bodies {
				require.NoError(t, sink.Handle(t.Context(), event.Event{Run: "01RUN", Host: "pve1", Body: body}))
			}
			<-time.After(time.Minute)
			synctest.Wait()
			return b.sent
		}
		started := module.Downtime{Guest: "ct 200"}
		require.Empty(t, sentAfter(module.Downtime{Guest: "ct 200", Least: true}), "a planned shutdown")
		require.Empty(t, sentAfter(failedStart, started), "rescued at once")
		require.Len(t, sentAfter(failedStart), 1)
		require.Regexp(t, `^pager \| pxrun: ct 200 .*: no start / `, b.sent[0])
		require.Len(t, sentAfter(failedStart), 1, "the same outage")
		require.Len(t, sentAfter(started), 2, "the recovery")
	})
}

func TestTheEndOfARunReplacesTheMessageOfARecentOutage(t *testing.T) {
	sent := hear(t, notify.Run{}, attempt(failedStart, event.RunDone{Status: event.Refused}), "failed", "refused")
	require.Len(t, sent, 2, "one for each target")
	for _, message := range sent {
		require.Contains(t, message, "pxrun: ct 200")
	}
}

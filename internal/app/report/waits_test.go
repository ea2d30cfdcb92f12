package report

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestAWaitShowsItsLatestReadingAndItsLimit(t *testing.T) {
	var log strings.Builder
	sink := &plainSink{&log, newTranscript(Options{Look: Look{Width: 120}})}
	rowsAfter := func(waited time.Duration, body event.Body) string {
		now := time.Date(2026, 3, 2, 0, 0, 0, 0, time.Local).Add(waited)
		require.NoError(t, sink.Handle(t.Context(), event.Event{Time: now, Step: "verify", Host: "pve1", Body: body}))
		return strings.Join(sink.t.rows(now), "\n")
	}
	rowsAfter(0, event.NodeStarted{})
	log.Reset()
	var rows string
	for i, saw := range []string{"no quorum", "pveproxy failed", "pveproxy failed"} {
		waited := time.Duration(i) * time.Minute
		rows = rowsAfter(waited, event.Waiting{For: "it is well", Saw: saw, Duration: waited, Limit: 20 * time.Minute})
	}
	require.Equal(t, "  pve1  > work 2:00\n    waiting up to 18:00 more until it is well (deadline 00:20:00)\n    pve1: pveproxy failed", rows)
	require.Equal(t, "verify: pve1: waiting up to 19m00s more until it is well: pveproxy failed\n", log.String())
	require.Equal(t, "  pve1  > work 3:00", rowsAfter(3*time.Minute, event.Waited{For: "it is well"}))

	log.Reset()
	rows = rowsAfter(4*time.Minute, event.Waiting{For: "it is back", Saw: "silence", Duration: time.Minute})
	require.Equal(t, "  pve1  > work 4:00\n    waiting until it is back\n    pve1: silence", rows)
	require.Equal(t, "verify: pve1: waiting until it is back: silence\n", log.String())
}

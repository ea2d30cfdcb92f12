package report

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestBlocksOfOutputLookLikeSingleLines(t *testing.T) {
	show := func(texts ...string) string {
		var objects, lines strings.Builder
		bus := event.NewBus(event.BusConfig{
			Now:   func() time.Time { return time.Time{} },
			Sinks: []event.Sink{event.Buffered(NewJSON(&objects), 10), NewPlain(&lines, Options{Level: Verbose})},
		})
		for _, text := range texts {
			require.NoError(t, bus.Emit(t.Context(), "r/t", "h", event.Output{Stream: "stdout", Line: text}))
		}
		require.NoError(t, bus.Close())
		require.Contains(t, lines.String(), "| b\n")
		return objects.String() + lines.String()
	}
	require.Equal(t, show("a", "", "b", "c"), show("a\n\nb", "c"))
}

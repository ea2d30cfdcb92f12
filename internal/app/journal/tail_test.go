package journal

import (
	"strconv"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestTailReadsEachWholeLineOnce(t *testing.T) {
	store := &Store{Dir: t.TempDir()}
	run, err := store.Create(Meta{})
	require.NoError(t, err)
	text, err := event.Event{Body: event.Note{Text: "hello"}}.MarshalJSON()
	require.NoError(t, err)
	line := string(text) + "\n"
	var tail Tail
	for _, step := range []struct {
		written string
		events  int
	}{{line + line[:9], 1}, {"", 0}, {line[9:] + "damaged\n" + line, 2}, {"", 0}} {
		_, err = run.file.WriteString(step.written)
		require.NoError(t, err)
		tail, err = store.Tail(run.ID(), tail.Next)
		require.NoError(t, err)
		require.Len(t, tail.Events, step.events)
		require.Equal(t, Running, tail.State)
	}
	require.NoError(t, run.Close())
	tail, err = store.Tail(run.ID(), tail.Next)
	require.NoError(t, err)
	require.Equal(t, Interrupted, tail.State)
}

func TestAfterTellsTheProcessesOfARunApart(t *testing.T) {
	first, second := time.Unix(1, 0), time.Unix(2, 0)
	events := []event.Event{
		{Seq: 1, Time: first, Body: event.RunStarted{}}, {Seq: 2, Time: first}, {Seq: 1, Time: second, Body: event.RunStarted{}}, {Seq: 2, Time: second},
	}
	require.Equal(t, events[2:], After(events, event.Event{}))
	require.Equal(t, events[1:], After(events, events[0]))
	require.Empty(t, After(events, events[3]))
}

func TestALongWaitTakesFewLines(t *testing.T) {
	waits, lines := openWaits{}, map[string]int{}
	for d := 2 * time.Second; d < time.Hour; d += 2 * time.Second {
		for name, saw := range map[string]string{"steady": "down", "changing": strconv.Itoa(int(d.Seconds()))} {
			if waits.admit(event.Event{Body: event.Waiting{For: name, Saw: saw, Duration: d}}) {
				lines[name]++
			}
		}
	}
	require.Equal(t, 1, lines["steady"])
	require.InDelta(t, 85, lines["changing"], 15)
	require.True(t, waits.admit(event.Event{Body: event.Waited{For: "steady"}}))
	require.False(t, waits.admit(event.Event{Body: event.Waited{For: "too short to be reported"}}))
}

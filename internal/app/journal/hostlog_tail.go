package journal

import (
	"strings"

	"github.com/pxrun/pxrun/engine/event"
)

// tailSize is how much of the end of a command's output is kept at least.
const tailSize = 64 << 10

// outputTail holds the latest output events of a host whose log is large: a command that fails says why at its end.
type outputTail struct {
	events  []event.Event
	size    int // of their text
	dropped int // lines before them
}

func outputText(e event.Event) string { return e.Body.(event.Output).Line }

func (t *outputTail) add(e event.Event) {
	t.events, t.size = append(t.events, e), t.size+len(outputText(e))+1
	for first := outputText(t.events[0]); t.size-len(first)-1 >= tailSize; first = outputText(t.events[0]) {
		t.size -= len(first) + 1
		t.dropped += strings.Count(first, "\n") + 1
		t.events[0], t.events = event.Event{}, t.events[1:]
	}
}

// take empties the tail. If lines are missing, the first event says how many.
func (t *outputTail) take() []event.Event {
	events := t.events
	if t.dropped > 0 {
		events = append([]event.Event{{Time: events[0].Time, Body: event.Dropped{Lines: t.dropped}}}, events...)
	}
	*t = outputTail{}
	return events
}

package event

import (
	"iter"
	"strings"
)

// Lines returns the lines of the output, without line ends.
func (o Output) Lines() iter.Seq[string] { return strings.SplitSeq(o.Line, "\n") }

// sequenceCount returns how many sequence numbers the event uses: one for each line of an Output, and otherwise one.
// Several lines are sent as one event, so that only the sinks that show lines have a cost per line.
func (e Event) sequenceCount() int {
	if o, ok := e.Body.(Output); ok {
		return 1 + strings.Count(o.Line, "\n")
	}
	return 1
}

func (e Event) lastSeq() uint64 { return e.Seq + uint64(e.sequenceCount()) - 1 }

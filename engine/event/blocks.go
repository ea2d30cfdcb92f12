package event

import (
	"iter"
	"strings"
)

// Lines returns the lines of the output, without line ends.
func (o Output) Lines() iter.Seq[string] { return strings.SplitSeq(o.Line, "\n") }

// count is how many events Split returns. The bus reserves as many sequence numbers.
func (e Event) count() int {
	if o, ok := e.Body.(Output); ok {
		return 1 + strings.Count(o.Line, "\n")
	}
	return 1
}

func (e Event) lastSeq() uint64 { return e.Seq + uint64(e.count()) - 1 } //nolint:gosec // count is positive

// Split returns one event for each line of a block of output, and any other event as it is. Blocks travel as one event so that
// only the sinks that show lines pay for each of them.
func (e Event) Split() iter.Seq[Event] {
	return func(yield func(Event) bool) {
		o, ok := e.Body.(Output)
		if !ok {
			yield(e)
			return
		}
		one := e
		for line := range o.Lines() {
			one.Body = Output{Stream: o.Stream, Line: line}
			if !yield(one) {
				return
			}
			one.Seq++
		}
	}
}

package report

import (
	"context"
	"io"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// quietSink writes nothing but warnings, and the problems and summary of a run that did not end well.
type quietSink struct {
	w io.Writer
	t transcript
}

// NewQuiet makes the sink for -q.
func NewQuiet(w io.Writer, o Options) event.Sink {
	o.Level = Quiet
	return &quietSink{w, newTranscript(o)}
}

// Handle writes what cannot be left out.
func (q *quietSink) Handle(_ context.Context, e event.Event) error {
	s := q.t.see(e)
	var lines []string
	switch b := e.Body.(type) {
	case event.Warning, event.Interrupted, event.Paused, event.HandedOver, module.Downtime:
		lines = q.t.lines(e, s)
	case event.UndoDone:
		if b.Error != "" {
			lines = q.t.lines(e, s)
		}
	case event.StepDone:
		if s != nil && !s.planning && len(s.problems) > 0 {
			lines = q.t.lines(e, s)
		}
	case event.RunDone:
		if !isDone(b.Status) {
			lines = q.t.lines(e, s)
		} else {
			lines = append(q.t.handledFailures(b.Summary), q.t.leftOut(b.Summary.LeftOut)...)
		}
	}
	return writeLines(q.w, lines)
}

// Close does nothing.
func (q *quietSink) Close() error { return nil }

func writeLines(w io.Writer, lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	_, err := io.WriteString(w, strings.Join(lines, "\n")+"\n")
	return err
}

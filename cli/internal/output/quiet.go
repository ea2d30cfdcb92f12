package output

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/report"
)

// quiet gives a Lua runbook standard output to itself, so that what it prints can be redirected into a file.
type quiet struct {
	event.Sink
	out       io.Writer
	forScript event.Sink
}

// Quiet makes the report for -q.
func Quiet(out, errs io.Writer, o report.Options) event.Sink {
	return &quiet{Sink: report.NewQuiet(out, o), out: out, forScript: report.NewQuiet(errs, o)}
}

// Handle writes what a script prints, and passes other events on.
func (q *quiet) Handle(ctx context.Context, e event.Event) error {
	switch b := e.Body.(type) {
	case event.RunStarted:
		if b.Script && b.Command != "repl" {
			q.Sink = q.forScript
		}
	case event.Note:
		if b.Result && e.Step == "" && q.Sink == q.forScript {
			fields := strings.Split(b.Text, "\t")
			for i := range fields {
				fields[i] = report.Clean(fields[i])
			}
			_, err := fmt.Fprintln(q.out, strings.Join(fields, "\t"))
			return err
		}
	}
	return q.Sink.Handle(ctx, e)
}

package report

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
)

// longChange is how long a change must have taken for its end to get a line.
const longChange = time.Second

// plainSink writes one line for each thing that happens, with the task and the host in front: for CI logs and files,
// where nothing can be drawn over and grep is the reader.
type plainSink struct {
	w io.Writer
	t transcript
}

// NewPlain makes the sink for output that is no terminal.
func NewPlain(w io.Writer, o Options) event.Sink {
	o.Width = 0
	return &plainSink{w, newTranscript(o)}
}

// Handle writes an event's lines at once.
func (p *plainSink) Handle(_ context.Context, e event.Event) error {
	s := p.t.see(e)
	return writeLines(p.w, p.lines(e, s))
}

// Close does nothing: every line has been written.
func (p *plainSink) Close() error { return nil }

func (p *plainSink) lines(e event.Event, s *stepState) []string {
	if b, ok := e.Body.(event.Waiting); ok {
		return p.t.waitLines(e, b)
	}
	if _, counts := e.Body.(event.Progress); counts && s == nil {
		return nil
	}
	if s != nil && s.planning {
		return p.planning(e)
	}
	if p.t.brief() && routine(e) {
		return nil
	}
	at := stepName(e.Step, p.t.start.Runbook)
	if e.Host != "" {
		at += ": " + e.Host
	}
	switch b := e.Body.(type) {
	case event.StepStarted:
		if len(p.t.turns) > 0 || p.t.brief() || b.Reserved {
			return p.t.opening(b) // it goes from host to host: what it does to each is told in its turn
		}
		return append(p.t.opening(b), fmt.Sprintf("%s: %s on %s", at, b.Module, hostList(b.Hosts, 5)))
	case event.StepPlanned:
		if b.Skipped != "" {
			return []string{at + ": skipped: " + Clean(b.Skipped)}
		}
		return nil
	case event.ChangeStarted:
		return []string{at + ": " + headline(Clean(b.Change.Text()))}
	case event.ChangeDone:
		if b.Error == "" && (s == nil || len(s.items) == 0) && (p.t.Level >= Verbose || b.Duration >= longChange) {
			return []string{fmt.Sprintf("%s: done in %s", at, Duration(b.Duration))}
		}
		return nil // the host's end tells the error
	case event.Progress:
		if b.Done+b.Failed == 0 {
			return nil
		}
		return []string{stepName(e.Step, p.t.start.Runbook) + ": " + progressText(s.progress())}
	case event.HostDone:
		if first := s.firstWith(Problem{Host: e.Host, Text: b.Error}); first != e.Host {
			b.Error = "same error as on " + first
		}
		b.Error = strings.TrimPrefix(strings.TrimPrefix(b.Error, e.Host+": "), statusWord(b.Status)+": ") // both are told before it
		return p.host(at, b)
	case event.StepDone:
		if s.wasUnused(b) {
			return nil
		}
		if p.t.endedAsBefore(s, b.Status) {
			return []string{at + ": " + doneBefore}
		}
		return []string{fmt.Sprintf("%s: %s (%s)", at, statusWord(b.Status), Duration(b.Duration))}
	case event.Output:
		if p.t.Level >= Verbose {
			return outputLines(b, func(line string) string { return at + " | " + line })
		}
		return nil
	default:
		return p.t.lines(e, s)
	}
}

// routine reports whether an event tells nothing that the lines of the hosts' turns and the summary do not.
func routine(e event.Event) bool {
	switch b := e.Body.(type) {
	case event.ChangeStarted:
		return b.Change.Impact.Routine && b.Change.Risk == module.RiskNone
	case event.ChangeDone:
		return true
	case event.StepDone:
		return isDone(b.Status)
	}
	return false
}

// planning is quiet: the plan is shown when it is complete.
func (p *plainSink) planning(e event.Event) []string {
	switch e.Body.(type) {
	case event.Warning, event.Note, event.CommandRan, event.Waited:
		return p.t.lines(e, nil)
	default:
		return nil
	}
}

func (p *plainSink) host(at string, b event.HostDone) []string {
	if b.Error != "" {
		b.Error = p.t.Advice(withoutRemedy(b.Error))
		return []string{fmt.Sprintf("%s: %s: %s", at, statusWord(b.Status), strings.ReplaceAll(Clean(b.Error), "\n", "\n    "))}
	}
	if p.t.Level < Verbose && summary.Succeeded(b.Status) {
		return nil // its changes have been told, and the task's end follows
	}
	return []string{fmt.Sprintf("%s: %s (%s)", at, statusWord(b.Status), Duration(b.Duration))}
}

// firstWith is the host for which a problem of several lines is written out. A single line is repeated, for grep.
func (s *stepState) firstWith(p Problem) string {
	if s == nil || !strings.Contains(p.Text, "\n") {
		return p.Host
	}
	for _, earlier := range s.problems {
		if earlier.Text == p.Text || earlier.bare() == p.bare() {
			return earlier.Host
		}
	}
	return p.Host
}

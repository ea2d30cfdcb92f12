package fleet

import (
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/humanize"
)

// maxPrinted is how many bytes of a run's prints are shown, from their end, and maxLogEntries how much of its log.
const maxPrinted, maxLogEntries = 256 << 10, 500

// Output is what the scripts and commands of a run have written.
type Output struct {
	// Printed has the prints of scripts and the results of tasks. Omitted counts earlier ones.
	Printed  []Printed
	Omitted  int
	Commands []HostOutput
	// Log is the end of what the run prints without a terminal.
	Log []LogEntry
}

// LogEntry is the first 2,000 characters of the lines of one event. Number counts the events.
type LogEntry struct {
	Number int
	Time   time.Time
	Text   string
}

func (f *Fleet) logOf(events []event.Event, withoutAdvice bool) (log []LogEntry) {
	var lines strings.Builder
	sink := report.NewPlain(&lines, report.Options{RolledBack: withoutAdvice, Now: f.now, Replay: true})
	for i, e := range events {
		if _, hasOwnTable := e.Body.(module.PatchedGuest); hasOwnTable { // The rows would push the advice out of the last entry.
			continue
		}
		lines.Reset()
		_ = sink.Handle(f.ctx, e) // a Builder takes every write
		if text := strings.Trim(lines.String(), "\n"); text != "" {
			log = append(log, LogEntry{i, e.Time, humanize.Shorten(text, 2000)})
		}
	}
	return log[max(0, len(log)-maxLogEntries):]
}

// Printed is consecutive lines of one task on one host, or of a Lua runbook.
type Printed struct{ Task, Host, Text string }

// Output reads the output of a run. That of commands is only on the controller that ran it.
func (f *Fleet) Output(id string) (Output, error) {
	w, err := f.follower(id)
	if err != nil {
		return Output{}, err
	}
	run := w.snapshot()
	out := printed(run.Events, run.Run.Runbook)
	out.Log = f.logOf(run.Events, run.Run.Rollbacks.ByOthers(id) || run.Run.OldLab)
	logs, err := f.Logs(id)
	if err != nil {
		return Output{}, err
	}
	out.Commands, err = w.commands.read(logs, run.Run.Runbook, func(host string) string { return f.store.LogFile(id, host) })
	return out, f.public(err)
}

// printed leaves out the notes that pxrun makes for its own log. A script's prints are such notes where it is a task.
func printed(events []event.Event, runbook string) (out Output) {
	var lines []Printed
	scripted := map[string]bool{}
	for _, e := range events {
		switch b := e.Body.(type) {
		case event.StepStarted:
			scripted[e.Step] = b.Module == "lua" || b.Module == "gate"
		case event.Note:
			if b.Result || scripted[e.Step] {
				lines = append(lines, Printed{strings.TrimPrefix(e.Step, runbook+"/"), e.Host, b.Text})
			}
		}
	}
	room := maxPrinted
	for out.Omitted = len(lines); out.Omitted > 0 && room > 0; out.Omitted-- {
		line := &lines[out.Omitted-1]
		if len(line.Text) > room {
			line.Text = "…" + strings.ToValidUTF8(line.Text[len(line.Text)-room:], "")
		}
		room -= len(line.Text) + len(line.Task) + len(line.Host) + 1
	}
	out.Printed = joined(lines[out.Omitted:])
	return out
}

func joined(lines []Printed) (blocks []Printed) {
	for len(lines) > 0 {
		block := lines[0]
		n := slices.IndexFunc(lines, func(p Printed) bool { return p.Task != block.Task || p.Host != block.Host })
		if n < 0 {
			n = len(lines)
		}
		texts := make([]string, n)
		for i := range texts {
			texts[i] = lines[i].Text
		}
		block.Text = strings.Join(texts, "\n")
		blocks, lines = append(blocks, block), lines[n:]
	}
	return blocks
}

package journal

import (
	"bufio"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/prose"
)

// hostLogLimit is the size from which the log of a host keeps only the end of each command's output. At twice that size it ends.
const hostLogLimit = 64 << 20

// InPlan follows the name of a task in a log, above what its commands printed while it was planned.
const InPlan = " (in the plan)"

// logBuffer is small, since hundreds of hosts each have one.
const logBuffer = 2 << 10

// hostLogs are the logs of a run's hosts, for people who look for what a command said. They are written with delay and
// are no part of what resume needs.
type hostLogs struct {
	dir    string
	limit  int
	byHost map[string]*hostLog
	// planning has the tasks that are being planned.
	planning map[string]bool
	text     []byte // the lines of one event; reused
	// stamp starts the lines of the millisecond stampAt.
	stamp   []byte
	stampAt int64
	// stopped is why nothing more is logged.
	stopped error
}

type hostLog struct {
	f       *os.File
	w       *bufio.Writer
	flushed time.Time // when it was last on its way to disk, by the time of events
	size    int
	step    string // that was named last: output belongs to it
	tail    outputTail
	err     error
}

// flushEvery bounds how far a log lags behind tasks that go well. A failure is in the log at once.
const flushEvery = time.Second

func newHostLogs(dir string) *hostLogs {
	return &hostLogs{dir: dir, limit: hostLogLimit, byHost: map[string]*hostLog{}, planning: map[string]bool{}}
}

func (l *hostLogs) write(e event.Event) {
	if b, ok := e.Body.(event.StepStarted); ok {
		l.planning[e.Step] = b.Planning
	}
	if e.Host == "" || l.stopped != nil {
		return
	}
	text, flush := logLine(e)
	if text == "" {
		return
	}
	h := l.byHost[e.Host]
	if h == nil {
		h = l.open(e.Host)
		h.flushed = e.Time
		l.byHost[e.Host] = h
	}
	if _, output := e.Body.(event.Output); output && h.size > l.limit {
		h.tail.add(e)
		return
	}
	l.writeTail(h)
	l.writeLines(h, e, text)
	if h.w != nil && (flush || e.Time.Sub(h.flushed) >= flushEvery) {
		h.flushed = e.Time
		h.err = cmp.Or(h.err, h.w.Flush())
	}
}

func (l *hostLogs) writeTail(h *hostLog) {
	for _, e := range h.tail.take() {
		text, _ := logLine(e)
		l.writeLines(h, e, text)
	}
}

// writeLines writes an event with the text that logLine gives for it.
func (l *hostLogs) writeLines(h *hostLog, e event.Event, text string) {
	if h.w == nil || h.err != nil || h.size > 2*l.limit {
		return
	}
	if at := e.Time.UnixMilli(); at != l.stampAt || l.stamp == nil {
		l.stampAt, l.stamp = at, e.Time.AppendFormat(l.stamp[:0], "15:04:05.000 ")
	}
	l.text = l.text[:0]
	if block, output := e.Body.(event.Output); output {
		step := e.Step
		if l.planning[step] {
			step += InPlan
		}
		if step != "" && step != h.step {
			h.step = step
			l.add(l.stamp, step+": output")
		}
		prefix := append(l.stamp, text...) //nolint:gocritic // the stamp keeps its length
		for line := range block.Lines() {
			l.add(prefix, line)
		}
	} else {
		l.add(l.stamp, text)
		if e.Step != "" && strings.HasPrefix(text, e.Step) {
			h.step = e.Step
		}
	}
	if h.size += len(l.text); h.size > 2*l.limit {
		l.text = append(l.text[:0], "… the rest is omitted: the log has reached its size limit\n"...)
	}
	_, h.err = h.w.Write(l.text)
}

func (l *hostLogs) open(host string) *hostLog {
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return &hostLog{err: err}
	}
	f, err := os.OpenFile(filepath.Join(l.dir, fileName(host)+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return &hostLog{err: err}
	}
	return &hostLog{f: f, w: bufio.NewWriterSize(f, logBuffer)}
}

func (l *hostLogs) add(prefix []byte, line string) {
	l.text = append(append(append(l.text, prefix...), line...), '\n')
}

// logLine is an event as a line of a host's log; for output, the mark before each line. A failure flushes the log.
func logLine(e event.Event) (text string, flush bool) {
	switch b := e.Body.(type) {
	case event.Output:
		if b.Stream == "stderr" {
			return "! ", false
		}
		return "| ", false
	case event.Dropped:
		return fmt.Sprintf("| … %d lines were omitted", b.Lines), false
	case event.CommandRan:
		return "$ " + b.Command + "  (exit " + strconv.Itoa(b.Exit) + ", " + b.Duration.Round(1e5).String() + ")", false
	case event.Waiting:
		return fmt.Sprintf("waiting until %s: %s", b.For, b.Saw), true
	case event.Waited:
		return fmt.Sprintf("waited %s until %s", b.Duration.Round(1e6), b.For), false
	case event.HostConnected:
		if b.Error != "" {
			return "could not be reached: " + b.Error, true
		}
		return "connected to " + b.Address, false
	case event.ChangeStarted:
		return e.Step + ": " + b.Change.Text(), false
	case event.ChangeDone:
		if b.Error != "" {
			return e.Step + ": failed: " + b.Error, true
		}
		return e.Step + ": done", false
	case event.HostDone:
		if b.Error != "" {
			return fmt.Sprintf("%s: %s: %s", e.Step, b.Status, b.Error), true
		}
		return e.Step + ": " + string(b.Status), false
	case event.Note:
		return b.Text, false
	case event.Warning:
		return "warning: " + b.Text, false
	case event.UndoDone:
		if b.Error != "" {
			return fmt.Sprintf("could not be reverted: %s: %s", cmp.Or(b.Summary, b.ID), b.Error), true
		}
		return prose.UndoOutcome(cmp.Or(b.Summary, b.ID), b.Code), true
	default:
		return "", false
	}
}

func (l *hostLogs) close() error {
	first := l.stopped
	for _, h := range l.byHost {
		if h.w != nil {
			if l.stopped == nil {
				l.writeTail(h)
				h.err = cmp.Or(h.err, h.w.Flush())
			}
			h.err = cmp.Or(h.err, h.f.Close())
		}
		first = cmp.Or(first, h.err)
	}
	if first != nil {
		return fmt.Errorf("the host logs are incomplete: %w", first)
	}
	return nil
}

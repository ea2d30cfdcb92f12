package report

import (
	"context"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// A report that has shown nothing for a while says what the run is doing. The clock triggers that notice, so the code
// that waits does not have to announce itself.

// The interval of a notice doubles from firstNotice to rarestNotice while its text stays the same.
const (
	firstNotice  = 15 * time.Second
	rarestNotice = 15 * time.Minute
)

// silence counts the ticks since a report last showed something. It ignores the run's clock, which races in a rehearsal.
type silence struct {
	length, noticed, interval time.Duration
	text                      string
}

// extend adds a tick, and returns the lines of a notice if one is due.
func (s *silence) extend(tick time.Duration, t transcript) []string {
	s.length += tick
	waited := s.length - s.noticed
	if waited < firstNotice {
		return nil
	}
	text := t.activity()
	if text != s.text {
		s.interval = firstNotice
	}
	if waited < s.interval {
		return nil
	}
	s.text = text
	s.noticed = s.length
	s.interval = min(2*s.interval, rarestNotice)
	note := Duration(s.length.Truncate(time.Second)) + " so far"
	if left := t.timeLeft(t.Now()); left != "" {
		note += "; " + left + " in total"
	}
	return t.marked(t.noteMark(), text+" ("+note+")")
}

// stage says in a few words what the run as a whole is doing.
func (t *tracker) stage() string {
	undialled := lists.Filter(t.start.Hosts, func(host string) bool { return !t.dialled[host] })
	switch {
	case t.over:
		return "saving records and sending messages"
	case t.stopping:
		return "stopping"
	case t.rollout.total > 0:
		return "checking the hosts"
	case len(t.active) > 0:
		last := t.active[len(t.active)-1]
		if last.planning {
			return "planning " + stepName(last.path, t.start.Runbook)
		}
		return stepName(last.path, t.start.Runbook)
	case t.scripted():
		return t.start.Runbook
	case len(t.steps) == 0 && len(undialled) > 0:
		return "connecting to " + hostList(undialled, 3)
	case t.working.IsZero():
		return "preparing"
	}
	return "checking the hosts"
}

// activity describes on one line what the hosts are doing.
func (t *tracker) activity() string {
	const most = 3
	var parts []string
	for _, host := range t.hosts {
		if text := t.activityOf(host); text != "" {
			parts = append(parts, host+": "+text)
		}
	}
	switch {
	case t.over:
		return t.stage()
	case t.rollout.pause != nil:
		return "paused: " + headline(Clean(t.rollout.pause.Reason))
	case len(parts) == 0:
		return "in progress: " + t.stage()
	case len(parts) > most:
		parts = append(parts[:most], Count(len(parts)-most, "more host"))
	}
	return strings.Join(parts, "; ")
}

func (t *tracker) activityOf(host string) string {
	if w := t.waitOf(host); w != nil {
		if w.Code == reasons.Soak {
			return "soaking"
		}
		return "waiting until " + Clean(w.For) + ": " + w.obstacle()
	}
	if _, change := t.runningChange(host); change != "" {
		return "still running: " + change
	}
	if h := t.turnOf(host); h != nil {
		label, _ := t.currentPhase(h)
		return "in progress: " + label
	}
	return ""
}

// logSink is the plain sink with notices.
type logSink struct {
	stop  context.CancelFunc
	ended sync.WaitGroup

	mu      sync.Mutex
	plain   plainSink
	silence silence
}

// NewLog is NewPlain for a run in progress. It writes a line to notices when the run has been silent for long, unless a
// question is open. Close ends its goroutine.
func NewLog(w, notices io.Writer, o Options, isAsking func() bool) event.Sink {
	o.Width = 0
	ctx, stop := context.WithCancel(context.Background())
	l := &logSink{stop: stop, plain: plainSink{w, newTranscript(o)}}
	l.ended.Go(func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				l.writeNotice(notices, isAsking())
			case <-ctx.Done():
				return
			}
		}
	})
	return l
}

func (l *logSink) writeNotice(w io.Writer, isAsking bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if isAsking {
		l.silence = silence{}
		return
	}
	_ = writeLines(w, l.silence.extend(time.Second, l.plain.t)) // the output is complete without a notice
}

// Handle writes an event's lines at once.
func (l *logSink) Handle(_ context.Context, e event.Event) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	lines := l.plain.lines(e, l.plain.t.see(e))
	if len(lines) > 0 {
		l.silence = silence{}
	}
	return writeLines(l.plain.w, lines)
}

// Close ends the notices.
func (l *logSink) Close() error {
	l.stop()
	l.ended.Wait()
	return nil
}

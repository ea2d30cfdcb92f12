package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// A log gets a line for a wait after logNewReading if the reading has changed, and else after logSameReading.
const (
	logNewReading  = 15 * time.Second
	logSameReading = 5 * time.Minute
)

// waitState is a wait that goes on.
type waitState struct {
	event.Waiting
	step, host string
	began      time.Time
	logged     event.Waiting
}

func (t *tracker) findWait(e event.Event, condition string) int {
	return slices.IndexFunc(t.waits, func(w *waitState) bool { return w.step == e.Step && w.host == e.Host && w.For == condition })
}

// trackWaits follows the waits that go on.
func (t *tracker) trackWaits(e event.Event) {
	switch b := e.Body.(type) {
	case event.Waiting:
		if i := t.findWait(e, b.For); i >= 0 {
			t.waits[i].Waiting = b
			return
		}
		t.waits = append(t.waits, &waitState{Waiting: b, step: e.Step, host: e.Host, began: e.Time.Add(-b.Duration)})
	case event.Waited:
		if i := t.findWait(e, b.For); i >= 0 {
			t.waits = slices.Delete(t.waits, i, i+1)
		}
	}
}

// reading is what the wait saw last, on one line.
func (w *waitState) reading() string { return strings.Join(strings.Fields(Clean(w.Saw)), " ") }

// deadline is zero for a wait without a limit.
func (w *waitState) deadline() time.Time {
	if w.Limit == 0 {
		return time.Time{}
	}
	return w.began.Add(w.Limit)
}

// atMost says how much of the wait is left, if it has a limit.
func (w *waitState) atMost(left string) string {
	if w.Limit == 0 {
		return "waiting"
	}
	return "waiting up to " + left + " more"
}

func (w *waitState) deadlineNote(now time.Time) string {
	if w.Limit == 0 {
		return ""
	}
	layout := time.TimeOnly
	if w.deadline().Sub(now) > 12*time.Hour {
		layout = "Mon 15:04"
	}
	return " (deadline " + w.deadline().Local().Format(layout) + ")"
}

// obstacle is the reading, after the names of the closed gates if there are any.
func (w *waitState) obstacle() string {
	reading, label := w.reading(), "closed gate"
	switch {
	case len(w.Gates) == 0:
		return reading
	case len(w.Gates) == 1:
		reading = strings.TrimPrefix(reading, w.Gates[0]+": ")
	default:
		label += "s"
	}
	return label + " " + Clean(strings.Join(w.Gates, ", ")) + ": " + reading
}

// waitOf returns the oldest wait of a host, or nil.
func (t *tracker) waitOf(host string) *waitState {
	for _, w := range t.waits {
		if w.host == host {
			return w
		}
	}
	return nil
}

// waitRows say what is waited for and for how much longer, with the latest reading.
func (t transcript) waitRows(now time.Time) []string {
	var rows []string
	for _, w := range t.waits {
		if len(rows) >= frameRows {
			break
		}
		if w.Code == reasons.Soak && t.turnOf(w.host) != nil { // the host's row has it
			continue
		}
		row := fmt.Sprintf("    %s until %s", w.atMost(since(now, w.deadline())), strings.Join(strings.Fields(Clean(w.For)), " "))
		deadline := w.deadlineNote(now)
		rows = append(rows, t.paint(dim, t.fit(row, t.Width-1-len(deadline))+deadline))
		if len(w.Gates) > 0 {
			rows = append(rows, t.paint(caution, t.fit("    "+w.obstacle(), t.Width-1)))
		} else {
			rows = append(rows, t.paint(dim, t.fit("    "+w.host+": "+w.reading(), t.Width-1)))
		}
	}
	return rows
}

// waitLines is the line of a log for a wait that the tracker has seen, if one is due.
func (t transcript) waitLines(e event.Event, b event.Waiting) []string {
	if b.Code == reasons.Soak {
		return t.remark(e, dim, "soaking for "+Duration(b.Limit))
	}
	w := t.waits[t.findWait(e, b.For)]
	quiet := b.Duration - w.logged.Duration
	first := w.logged.For == "" && (t.Replay || len(b.Gates) > 0) // a journal does not repeat a reading
	if !first && (quiet < logNewReading || b.Saw == w.logged.Saw && quiet < logSameReading) {
		return nil
	}
	w.logged = b
	return []string{fmt.Sprintf("%s: %s: %s until %s: %s", stepName(e.Step, t.start.Runbook), e.Host, w.atMost(Duration(b.Limit-b.Duration)), Clean(b.For), w.obstacle())}
}

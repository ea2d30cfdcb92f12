package report

import (
	"time"

	"github.com/pxrun/pxrun/engine/event"
)

// rollout is the progress of the rolling block that is running. Its tasks all end with its last host, so the bar counts hosts.
type rollout struct {
	started, total, failed int
	pause                  *event.Paused
}

// trackProgress follows what the bar and its timer show.
func (t *tracker) trackProgress(e event.Event) {
	switch b := e.Body.(type) {
	case event.StepStarted:
		if !b.Planning {
			t.startWork(e.Time)
		}
	case event.NodeStarted:
		t.startWork(e.Time)
		t.rollout = rollout{started: b.Index, total: b.Of, failed: t.rollout.failed}
	case event.NodeDone:
		if b.Status == event.Failed || b.Status == event.Cancelled {
			t.rollout.failed++
		}
	case event.Paused:
		t.startWork(e.Time)
		t.rollout.pause = &b
	case event.Continued, event.Rejected:
		t.rollout.pause = nil
	case event.StepDone:
		if len(t.turns) == 0 {
			t.rollout = rollout{}
		}
	}
}

func (t *tracker) nodesDone() int { return max(t.rollout.started-len(t.turns)-t.rollout.failed, 0) }

// startWork restarts the counters once: planning and the time at the prompt are not part of the work.
func (t *tracker) startWork(now time.Time) {
	if t.working.IsZero() {
		t.working, t.finished, t.times = now, 0, map[string]time.Duration{}
	}
}

// pauseRows say what a rolling block waits for between its hosts.
func (t transcript) pauseRows() []string {
	p := t.rollout.pause
	if p == nil {
		return nil
	}
	until := ""
	if !p.Until.IsZero() {
		until = " (until " + p.Until.Local().Format("Mon 15:04") + ")"
	}
	return []string{"  " + t.fit(Clean(p.Reason), t.Width-len(until)-3) + until}
}

package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// rollout is the progress of the rolling block that is running. Its tasks all end with its last host, so the bar counts hosts.
type rollout struct {
	started, total, failed int
	pause                  *event.Paused
	phases                 []phase
}

// trackProgress follows what the bar and its timer show.
func (t *tracker) trackProgress(e event.Event) {
	switch b := e.Body.(type) {
	case event.StepStarted:
		if !b.Planning {
			t.startWork(e.Time)
		}
	case event.Interrupted:
		t.stopping = true
	case event.RunDone, event.HandedOver:
		t.over = true
	case event.NodeStarted:
		t.startWork(e.Time)
		t.rollout = rollout{started: b.Index, total: b.Of, failed: t.rollout.failed, phases: t.rollout.phases}
		if b.Phases != nil {
			t.rollout.phases = phasesOf(*b.Phases)
		}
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

// taskProgress counts the tasks outside loops over results, since only the run finds out how many items those loops have.
func (t *tracker) taskProgress() Progress {
	total := t.start.Tasks - t.start.Reserved
	return Progress{Done: min(t.finished-t.inLoops, total), Of: total}
}

// startWork restarts the counters once: planning and the time at the prompt are not part of the work.
func (t *tracker) startWork(now time.Time) {
	if t.working.IsZero() {
		t.working, t.finished, t.times = now, 0, map[string]time.Duration{}
		t.inLoops = 0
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

// progress counts the items of a task on all of its hosts.
func (s *stepState) progress() (all event.Progress) {
	for _, p := range s.items {
		all.Done, all.Failed, all.Of = all.Done+p.Done, all.Failed+p.Failed, all.Of+p.Of
	}
	return all
}

func progressText(p event.Progress) string {
	text := fmt.Sprintf("%d/%d done", p.Done, p.Of)
	if p.Failed > 0 {
		text += fmt.Sprintf(", %d failed", p.Failed)
	}
	return text
}

// itemOf is the key of for_each in the ID of a change.
func itemOf(c module.Change) string {
	_, key, _ := strings.Cut(c.ID, "[")
	return key
}

// itemRows has a bar for each task whose items run at once, and below it the changes under way, the oldest first.
func (t transcript) itemRows(now time.Time) (rows []string) {
	for _, s := range t.active {
		if len(s.items) == 0 || len(t.turns) > 0 {
			continue
		}
		p := s.progress()
		drawn := newBar(t.Look).text(min(p.Done, p.Of-1), p.Of)
		rows = append(rows, fmt.Sprintf("  %s %s  %s", t.paint(accent, drawn), progressText(p), stepName(s.path, t.start.Runbook)))
		ids := slices.SortedFunc(maps.Keys(s.running), func(a, b string) int { return cmp.Or(s.since[a].Compare(s.since[b]), strings.Compare(a, b)) })
		for _, id := range ids[:min(len(ids), frameRows)] {
			c, elapsed := s.running[id], since(s.since[id], now)
			text := t.fit(headline(Clean(c.Text())), t.Width-len(c.Host)-len(elapsed)-10)
			rows = append(rows, "    "+c.Host+"  "+text+t.paint(dim, "  "+elapsed))
		}
		if more := len(ids) - frameRows; more > 0 {
			rows = append(rows, t.paint(dim, "    "+Count(more, "more change")))
		}
	}
	return rows
}

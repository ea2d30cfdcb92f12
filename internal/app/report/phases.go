package report

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/x/ansi"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
)

// phaseLabels names the phases of a node's maintenance by their modules. Other tasks keep their own names.
var phaseLabels = map[string]string{"drain": "drain", "upgrade": "install", "reboot": "reboot", "node_healthy": "check", "release": "return"}

// phase is a task of a rolling block, as a host's row shows it.
type phase struct {
	progress.Phase
	label string
}

func phasesOf(tasks []progress.Phase) (phases []phase) {
	for _, task := range tasks {
		phases = append(phases, phase{task, cmp.Or(phaseLabels[task.Module], Clean(path.Base(task.Step)))})
	}
	return phases
}

func (t *tracker) turnOf(host string) *turnState {
	for _, h := range t.turns {
		if h.host == host {
			return h
		}
	}
	return nil
}

// trackPhases follows the ends of tasks. Other events may name a host on which the task of another host acts.
func (t *tracker) trackPhases(e event.Event) {
	done, isEnd := e.Body.(event.HostDone)
	if !isEnd {
		return
	}
	if h := t.turnOf(e.Host); h != nil {
		h.ended[e.Step] = done.Status
		h.lastEnd = e.Time
		h.failed = done.Error != "" && done.Handled == ""
	}
}

// nextPhase is the index of the first phase that a host has not passed.
func (t *tracker) nextPhase(h *turnState) (next int) {
	for i, p := range t.rollout.phases {
		if status, ended := h.ended[p.Step]; ended && (status != event.Skipped || i == next) {
			next = i + 1
		}
	}
	return next
}

// runningChange finds a change that is being made on a host. Both results are "" if there is none.
func (t *tracker) runningChange(host string) (step, text string) {
	for _, s := range slices.Backward(t.active) {
		if at := s.at[host]; at != nil && at.doing != "" {
			return s.path, Clean(at.doing)
		}
	}
	return "", ""
}

// currentPhase names what a host is doing. isListed is false for a hook, and for other work between the phases.
func (t *tracker) currentPhase(h *turnState) (label string, isListed bool) {
	phases := t.rollout.phases
	step, _ := t.runningChange(h.host)
	switch next := t.nextPhase(h); {
	case step != "" && !slices.ContainsFunc(phases, func(p phase) bool { return p.Step == step }):
		return Clean(path.Base(step)), false
	case h.failed && step == "":
		return "clean up", false
	case next < len(phases):
		return phases[next].label, true
	case len(phases) == 0: // the journal of an earlier release
		return "work", false
	}
	return "finish", false
}

// turnRows has the phases of each host that a rolling block is working on. If there is space, the running change follows.
func (t transcript) turnRows(now time.Time) (rows []string) {
	width := 0
	for _, h := range t.turns {
		width = max(width, len(h.host))
	}
	for i, h := range t.turns {
		if i == frameRows {
			return append(rows, t.paint(dim, "  "+Count(len(t.turns)-i, "more host")))
		}
		rows = append(rows, "  "+t.paint(strong, pad(h.host, width))+"  "+t.phaseList(h, now, t.Width-width-5))
		hasSpace := 2*len(t.turns) <= frameRows && t.waitOf(h.host) == nil
		if _, change := t.runningChange(h.host); change != "" && hasSpace {
			rows = append(rows, t.paint(dim, t.fit("    "+change, t.Width-1)))
		}
	}
	return rows
}

// phaseList drops the phases that are farthest from the current one until the list fits a width.
func (t transcript) phaseList(h *turnState, now time.Time, width int) string {
	next := t.nextPhase(h)
	var before, after []string
	for _, p := range t.rollout.phases[:next] {
		before = append(before, t.passedPhase(p, h.ended[p.Step]))
	}
	label, isListed := t.currentPhase(h)
	if isListed {
		next++
	}
	for _, p := range t.rollout.phases[next:] {
		after = append(after, t.paint(dim, t.pick("· ", ". ")+p.label))
	}
	label += " " + since(h.lastEnd, now)
	if w := t.waitOf(h.host); w != nil && w.Code == reasons.Soak {
		label = "soak until " + w.deadline().Local().Format(time.TimeOnly)
	}
	current := []string{t.paint(accent, t.pick("▸ ", "> ")+label)}
	var head, tail []string
	for {
		text := strings.Join(slices.Concat(head, before, current, after, tail), "  ")
		switch {
		case t.Width == 0, ansi.StringWidth(text) <= width, len(before)+len(after) == 0:
			return text
		case len(before) >= len(after):
			before = before[1:]
			head = []string{t.pick("…", "...")}
		default:
			after = after[:len(after)-1]
			tail = []string{t.pick("…", "...")}
		}
	}
}

// passedPhase has no tick for a reboot or an installation that was not needed.
func (t transcript) passedPhase(p phase, status event.Status) string {
	wasNotNeeded := status == event.OK && (p.Module == "reboot" || p.Module == "upgrade")
	if wasNotNeeded || status == "" || status == event.Skipped {
		return t.paint(dim, "- "+p.label)
	}
	if status == event.Changed {
		status = event.OK
	}
	return t.statusSymbol(status) + " " + p.label
}

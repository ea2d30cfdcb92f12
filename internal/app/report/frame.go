package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/x/ansi"
	"github.com/schollz/progressbar/v3"
)

// frameRows is how many hosts at work are shown at most.
const frameRows = 8

// bar is the bar of the whole run. progressbar draws it into a text; only the Terminal writes to the screen.
type bar struct {
	Look
	drawing *progressbar.ProgressBar
	total   int
	done    int
}

func newBar(l Look) *bar { return &bar{Look: l} }

// text draws the bar with done of total tasks.
func (b *bar) text(done, total int) string {
	if b.drawing == nil || b.total != total || done < b.done { // progressbar does not go back to 0
		theme := progressbar.Theme{Saucer: "=", SaucerHead: ">", SaucerPadding: " ", BarStart: "[", BarEnd: "]"}
		if b.Unicode {
			theme = progressbar.Theme{Saucer: "━", SaucerHead: "╸", SaucerPadding: "─", BarStart: "", BarEnd: ""}
		}
		b.total = total
		b.drawing = progressbar.NewOptions(max(total, 1),
			progressbar.OptionSetWriter(io.Discard), progressbar.OptionSetWidth(24), progressbar.OptionSetTheme(theme),
			progressbar.OptionSetElapsedTime(false), progressbar.OptionSetPredictTime(false),
			progressbar.OptionThrottle(0), progressbar.OptionUseANSICodes(true), progressbar.OptionSetRenderBlankState(true))
	}
	b.done = done
	// A full bar refuses to be drawn again, so it is left a little short of full: the summary says when all is done.
	if done < total {
		_ = b.drawing.Set(done) // it writes to io.Discard, which cannot fail
	}
	text := strings.TrimSuffix(strings.TrimPrefix(b.drawing.String(), "\r"), "\x1b[0K")
	_, drawn, ok := strings.Cut(text, "%")
	if !ok {
		drawn = text
	}
	return strings.TrimSpace(drawn)
}

// frame is the live part: the bar, and a row for each host at work.
func (t transcript) frame(b *bar, now time.Time) []string {
	if t.run == "" && t.start.Command == "" {
		return nil
	}
	// The plan, its question and the summary need the screen for themselves.
	isPlanned := len(t.active) == 0 && t.finished > 0 && t.finished >= t.start.Tasks && t.working.IsZero()
	if t.over || (isPlanned && !t.scripted()) {
		return nil
	}
	return t.clipped(append([]string{t.frameHead(b, now)}, t.rows(now)...))
}

// frameHead is the line for the whole run.
func (t transcript) frameHead(b *bar, now time.Time) string {
	clock := t.paint(dim, "  "+since(cmp.Or(t.working, t.began), now))
	if left := t.timeLeft(now); left != "" {
		clock = ", " + left
	}
	var lead string
	switch {
	case t.rollout.total > 0:
		return t.paint(accent, b.text(t.nodesDone(), t.rollout.total)) + " " + t.position() + clock
	case t.scripted():
		lead = t.paint(accent, t.pick("▸", ">")) + " "
	default:
		tasks := t.taskProgress()
		lead = fmt.Sprintf("%s %d/%d  ", t.paint(accent, b.text(tasks.Done, tasks.Of)), tasks.Done, tasks.Of)
	}
	return lead + t.fit(t.stage(), max(t.Width-1-ansi.StringWidth(lead+clock), 24)) + clock
}

// position says how far a rolling block has come.
func (t transcript) position() string {
	noun := "host"
	if t.start.Cluster != "" {
		noun = "node"
	}
	if len(t.turns) == 1 {
		return fmt.Sprintf("%s %d of %d", noun, t.rollout.started, t.rollout.total)
	}
	return fmt.Sprintf("%d of %s done", t.nodesDone(), Count(t.rollout.total, noun))
}

// clipped cuts lines to the width: one that wraps would be counted as one and left behind.
func (t transcript) clipped(lines []string) []string {
	if t.Width > 0 {
		for i, line := range lines {
			lines[i] = ansi.Truncate(line, t.Width-1, "")
		}
	}
	return lines
}

func (t transcript) rows(now time.Time) []string {
	return slices.Concat(t.itemRows(now), t.hostRows(now), t.waitRows(now), t.pauseRows())
}

func (t transcript) hostRows(now time.Time) []string {
	if len(t.turns) > 0 || t.rollout.pause != nil {
		return t.turnRows(now)
	}
	if t.rollout.total > 0 {
		return []string{t.paint(dim, "  "+t.stage())}
	}
	width := 0
	for _, s := range t.active {
		for _, host := range s.hosts {
			width = max(width, len(host))
		}
	}
	var rows []string
	waiting := 0
	for _, s := range t.active {
		if len(s.items) > 0 {
			continue // it has rows of its own
		}
		for _, host := range s.hosts {
			h, known := s.at[host]
			if known && h.done {
				continue
			}
			if !known || h.doing == "" || len(rows) == frameRows {
				waiting++
				continue
			}
			elapsed := since(h.since, now)
			text := t.fit(Clean(h.doing), t.Width-width-len(elapsed)-8)
			rows = append(rows, fmt.Sprintf("  %s  %s", pad(host, width), text)+t.paint(dim, "  "+elapsed))
		}
	}
	if waiting > 0 {
		what := Count(waiting, "host") + " checking"
		if len(rows) > 0 {
			what = Count(waiting, "more host") + " waiting or checking"
		}
		rows = append(rows, t.paint(dim, "  "+what))
	}
	return rows
}

package report

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/stretchr/testify/require"
)

func TestReflow(t *testing.T) {
	for text, want := range map[string]string{
		"one two three four five\nsix\n\nseven":     "one two three four\nfive six\n\nseven",
		"Flags:\n  --x  one two three four":         "Flags:\n  --x  one two three\n       four",
		"1. one two three four\n   five":            "1. one two three\n   four five",
		"  --a-long-flag  one two":                  "  --a-long-flag\n      one two",
		"- one two three four five\n  six\n- seven": "- one two three four\n  five six\n- seven",
		"```\none two three four five\nsix\n```":    "```\none two three four five\nsix\n```",
		"  pxrun apply site.hcl --lab":              "  pxrun apply site.hcl --lab",
	} {
		require.Equal(t, want, Look{Width: 20}.Reflow(text))
		require.Equal(t, text, Look{}.Reflow(text))
	}
}

func TestATableFitsEveryWidth(t *testing.T) {
	id := strings.Repeat("7", 26)
	for width := 40; width < 120; width += 7 {
		var out strings.Builder
		l := Look{Width: width}
		require.NoError(t, Table(&out, []string{"run", "status", "by"}, [][]string{{id, "waiting for approval to start pve2", "root@controller"}}, l, "by"))
		require.Contains(t, out.String(), id)
		for line := range strings.SplitSeq(out.String(), "\n") {
			require.LessOrEqual(t, len(line), width, line)
		}
	}
}

func TestTheLiveViewOfARollingBlock(t *testing.T) {
	view := newTranscript(Options{Look: Look{Width: 80}})
	frameAt := func(minute int, host string, bodies ...event.Body) string {
		now := time.Date(2026, 1, 3, 1, minute, 0, 0, time.Local)
		for _, body := range bodies {
			view.see(event.Event{Time: now, Host: host, Body: body})
		}
		return strings.Join(view.frame(newBar(view.Look), now), "\n")
	}
	frameAt(0, "", event.RunStarted{Command: "apply", Tasks: 11})
	require.Contains(t, frameAt(10, "pve1", event.NodeStarted{Index: 1, Of: 3}), "host 1 of 3  0:00")
	require.Contains(t, frameAt(15, "pve1", event.Waiting{For: event.SoakOver, Code: reasons.Soak, Limit: 5 * time.Minute}), "soak until 01:20:00")
	require.Contains(t, frameAt(20, "pve1", event.Waited{For: event.SoakOver, Code: reasons.Soak},
		event.NodeDone{Status: event.OK}, event.Paused{Reason: "approve pve2"}),
		"1 of 3 hosts done  10:00\n  approve pve2")
	require.Contains(t, frameAt(30, "pve2", event.NodeStarted{Index: 2, Of: 3}, event.NodeDone{Status: event.Failed}), "1 of 3 hosts done")
}

func TestEachFailedStartIsShownAtOnce(t *testing.T) {
	failed := module.Downtime{Guest: "vm 100", Least: true, Error: "no memory"}
	planned := module.Downtime{Guest: "vm 100", Least: true}
	started := module.Downtime{Guest: "vm 100"}
	var out strings.Builder
	for _, sink := range []event.Sink{NewPlain(&out, Options{}), NewQuiet(&out, Options{})} {
		var shown []int
		for _, d := range []module.Downtime{planned, failed, failed, started, failed} {
			out.Reset()
			require.NoError(t, sink.Handle(t.Context(), event.Event{Host: "pve1", Body: d}))
			shown = append(shown, strings.Count(out.String(), d.Guest))
		}
		require.Equal(t, []int{0, 1, 0, 0, 1}, shown)
	}
}

func TestAGuestThatIsDownStaysOnTheScreen(t *testing.T) {
	view := newTranscript(Options{Look: Look{Width: 80}})
	view.see(event.Event{Host: "pve1", Body: module.Downtime{Guest: "vm 100", Least: true}})
	end := event.RunDone{Status: event.Failed}
	for i := range 30 {
		end.Summary.Left = append(end.Summary.Left, module.Undo{Host: "web" + strconv.Itoa(i), Summary: "start unit " + strconv.Itoa(i)})
		lines := view.summary(event.Event{}, end)
		visible := strings.Join(lines[max(len(lines)-23, 0):], "\n")
		require.Equal(t, 1, strings.Count(visible, "vm 100"), visible)
	}
}

func TestABatchWithoutPackagesStillHasWork(t *testing.T) {
	none := rolling.Work{Reboot: rolling.No}.String()
	table := module.Table{Columns: []module.Column{{Name: "work"}}, Rows: [][]string{{none}, {"reboot"}}}
	shown := withOwnTasks(module.Showing{Tables: []module.Table{table}})
	require.Equal(t, [][]string{{"tasks only"}, {"reboot"}}, shown.Tables[0].Rows)
	require.Equal(t, none, table.Rows[0][0], "the plan stays as it is")
}

func TestASummaryNamesTheReasonAndTheState(t *testing.T) {
	view := newTranscript(Options{Replay: true})
	left := []module.Undo{
		event.Pending{ID: "pve1/maintenance", Undo: module.Undo{Host: "pve2", State: "pve1 is in maintenance"}}.Left(),
		event.Pending{ID: "pve1/drain/vm:100", Undo: module.Undo{Host: "pve2", Guest: &module.Moved{Guest: "vm 100", From: "pve3", To: "pve1"}}}.Left(),
		{Host: "web1", Summary: "start nginx"},
	}
	text := strings.Join(view.summary(event.Event{}, event.RunDone{Status: event.Refused, Reason: "no quorum", Summary: event.Summary{Left: left}}), "\n")
	require.Contains(t, text, "Reason: no quorum\n\nLeft in place:\n  pve1  pve1 is in maintenance; not migrated back: vm 100\n  web1  to do: start nginx")
}

func TestOnlyEmptySlotsAreNotCountedAsSkipped(t *testing.T) {
	seen := newTracker()
	var steps []event.StepSummary
	add := func(path string, start event.StepStarted, onFirst event.Status) {
		seen.see(event.Event{Step: path, Body: start})
		hosts := []event.HostSummary{{Host: "a", Status: onFirst}, {Host: "b", Status: event.Skipped}}
		steps = append(steps, event.StepSummary{Step: path, Hosts: hosts})
	}
	add("fixed[0]/task", event.StepStarted{}, event.Skipped)
	add("each[0]/optional", event.StepStarted{Reserved: true}, event.Skipped)
	add("each[0]/inner[0]/task", event.StepStarted{Reserved: true}, event.Failed)
	add("each[1]/optional", event.StepStarted{Planning: true}, event.Skipped)
	tallies := tally(seen.withoutEmptySlots(steps), nil)
	require.Equal(t, map[event.Status]int{event.Skipped: 2, event.Failed: 1}, tallies[0].counts)
	require.Equal(t, map[event.Status]int{event.Skipped: 1}, tallies[1].counts)
}

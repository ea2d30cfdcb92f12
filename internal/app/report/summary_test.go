package report_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/stretchr/testify/require"
)

func TestSummariesOfRunsThatEndEarly(t *testing.T) {
	summary := func(bodies ...event.Body) string {
		var out strings.Builder
		sink := report.NewPlain(&out, report.Options{Flags: " --state-dir /srv"})
		for _, body := range bodies {
			require.NoError(t, sink.Handle(t.Context(), event.Event{Run: "01RUN", Body: body}))
		}
		return out.String()
	}
	require.Contains(t, summary(event.UndoDone{}, event.RunDone{Status: event.Failed}), "Failed: 1 temporary change reverted.")
	require.Regexp(t, `Deferred: .*\n1 of 3 nodes done\n\nTo continue: pxrun resume 01RUN --state-dir /srv\n`,
		summary(event.RunStarted{Command: "apply"}, event.RunDone{Status: event.Deferred, Reason: "1 of 3 nodes done"}))
}

func TestAnIncompleteUndoIsCountedSeparately(t *testing.T) {
	complete := event.UndoDone{Summary: "end the maintenance"}
	incomplete := event.UndoDone{Summary: "migrate vm 104 back", Code: reasons.IncompleteUndo}
	var verdicts strings.Builder
	for _, bodies := range [][]event.Body{
		{complete, complete, incomplete, event.RunDone{Status: event.Failed}},
		{incomplete, event.RunDone{Status: event.Cancelled}},
		{complete, incomplete, event.RunDone{Status: event.Changed}},
	} {
		var out strings.Builder
		sink := report.NewPlain(&out, report.Options{})
		for _, body := range bodies {
			out.Reset()
			require.NoError(t, sink.Handle(t.Context(), event.Event{Run: "01RUN", Body: body}))
		}
		verdicts.WriteString(out.String())
	}
	golden(t, "incomplete-undo.txt", verdicts.String())
}

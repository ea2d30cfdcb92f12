package notify

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/stretchr/testify/require"
)

func afterPatching(status event.Status, rows ...module.PatchedGuest) []Message {
	run := newTracker(Run{Schedule: "monthly"})
	run.observe(event.Event{Run: "01RUN", Body: event.RunStarted{Runbook: "guest_upgrade"}})
	run.observe(event.Event{Run: "01RUN", Body: event.ChangeStarted{}})
	for _, row := range rows {
		run.observe(event.Event{Run: "01RUN", Body: row})
	}
	return run.messages(event.Event{Run: "01RUN", Body: event.RunDone{Status: status}}, nil)
}

func TestAMessageOn500MachinesHidesNone(t *testing.T) {
	for name, others := range map[string]module.PatchedGuest{
		"updated":       {Guest: "web", Result: module.PatchUpdated, Detail: "12 packages"},
		"long names":    {Guest: strings.Repeat("n", 63), Result: module.PatchUpdated},
		"not attempted": {Guest: "web", Result: module.PatchNotAttempted, Detail: "an earlier guest has failed"},
		"not patched":   {Guest: "web", Result: module.PatchNotPatched, Detail: strings.Repeat("pxrun cannot reach the mirror. ", 30)},
	} {
		t.Run(name, func(t *testing.T) {
			var rows []module.PatchedGuest
			for id := 100; id < 599; id++ {
				rows = append(rows, module.PatchedGuest{Guest: fmt.Sprintf("ct %d (%s)", id, others.Guest), Result: others.Result, Detail: others.Detail})
			}
			broken := module.PatchedGuest{Guest: "ct 599 (db)", Result: module.PatchFailed, Detail: "postgres has failed"}
			m := afterPatching(event.Failed, append(rows, broken)...)[0]
			require.LessOrEqual(t, characters.size(m.Body), outbox.MaxBody)
			for id := 100; id < 600; id++ {
				require.Contains(t, m.Body, fmt.Sprint("ct ", id))
			}
			for scheme, s := range services {
				_, body := s.limit.apply(m.Subject, Pages{URL: "https://pxrun.example"}.LinkedBody(m))
				for _, vital := range []string{broken.String(), "1 failed, 499 " + string(others.Result), "pxrun report 01RUN", "pxrun resume 01RUN", "/runs/01RUN"} {
					require.Contains(t, body, vital, scheme)
				}
				require.True(t, strings.Contains(body, m.Body) || strings.HasSuffix(body, shortened), scheme)
			}
		})
	}
}

func TestAPendingRebootOfAPatchedMachineNeedsAttention(t *testing.T) {
	moments := func(needsReboot bool) []string {
		row := module.PatchedGuest{Guest: "vm 100", Result: module.PatchUpdated, NeedsReboot: needsReboot}
		return lists.Map(afterPatching(event.Changed, row), func(m Message) string { return m.Event })
	}
	require.Contains(t, moments(true), event.MomentAttention)
	require.NotContains(t, moments(false), event.MomentAttention)
}

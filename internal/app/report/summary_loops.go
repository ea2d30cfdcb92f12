package report

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// slotOf returns the path of the innermost call in a loop that contains a task; "" outside loops.
func slotOf(step string) string { return step[:strings.LastIndex(step, "]/")+1] }

// withoutEmptySlots removes, for each host, the calls that a loop over results has reserved and then skipped entirely.
func (t *tracker) withoutEmptySlots(steps []event.StepSummary) []event.StepSummary {
	used := map[stepOnHost]bool{}
	for _, step := range steps {
		for slot := slotOf(step.Step); slot != ""; slot = slotOf(slot) {
			for _, h := range step.Hosts {
				if h.Status != event.Skipped {
					used[stepOnHost{slot, h.Host}] = true
				}
			}
		}
	}
	steps = slices.Clone(steps)
	for i, step := range steps {
		s := t.steps[step.Step]
		mayBeReserved := s == nil || s.planning || s.reserved // only a task that has started reports it
		if slot := slotOf(step.Step); slot != "" && mayBeReserved {
			steps[i].Hosts = lists.Filter(step.Hosts, func(h event.HostSummary) bool { return used[stepOnHost{slot, h.Host}] })
		}
	}
	return steps
}

package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/summary"
)

// HandledFailures has a line for each failure that was rescued or ignored. Hosts with the same error share a line.
func HandledFailures(s event.Summary, runbook string) (lines []string) {
	for _, step := range s.Steps {
		var alike folded[string]
		var status event.Status
		for _, h := range step.Hosts {
			if summary.IsHandled(h.Status) && h.Error != "" {
				first, _, _ := strings.Cut(strings.TrimPrefix(h.Error, h.Host+": "), "\n")
				alike.add(Clean(first), h.Host)
				status = h.Status
			}
		}
		for _, text := range alike.keys {
			lines = append(lines, fmt.Sprintf("%s: %s on %s: %s", status, stepName(step.Step, runbook), hostList(alike.on[text], 4), text))
		}
	}
	return lines
}

func (t transcript) handledFailures(s event.Summary) (lines []string) {
	for _, line := range HandledFailures(s, t.start.Runbook) {
		lines = append(lines, t.hang("  "+line)...)
	}
	if len(lines) == 0 {
		return nil
	}
	return slices.Concat([]string{"", t.paint(caution, "Failures that the runbook handled:")}, lines)
}

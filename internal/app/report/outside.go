package report

import "github.com/pxrun/pxrun/internal/plan/outside"

// sentText counts the changes outside the hosts; "" if there are none.
func sentText(sent []outside.Entry) string {
	all, _ := outside.Count(sent)
	if all == 0 {
		return ""
	}
	return Count(all, "change") + " outside the hosts"
}

// leftOut lists what a rehearsal or a run in the lab did not do.
func (t transcript) leftOut(entries []outside.Entry) []string {
	if len(entries) == 0 {
		return nil
	}
	lines := []string{"", "Skipped, because the hosts are simulated:"}
	for _, e := range entries {
		task := ""
		if e.Step != "" {
			task = t.paint(strong, stepName(e.Step, t.start.Runbook)) + "  "
		}
		lines = append(lines, "  "+task+Clean(e.What))
	}
	return t.hang(lines...)
}

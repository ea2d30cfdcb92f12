package report

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

var itemPosition = lazy.Compile(`\[\d+\]/`)

// foldLoops shortens the tasks that loops over results have reserved. It drops those without an item, and lists those that
// wait for their items once, as NAME[*].
func foldLoops(tasks []engine.TaskPlan) (kept []engine.TaskPlan) {
	first := map[string]int{}
	for _, t := range tasks {
		mayRun := func(h engine.HostPlan) bool {
			if t.Block != "" && h.Code == reasons.DoneBefore { // a finished host has this code even without an item
				return false
			}
			return h.Skipped == "" || h.Condition != "" || h.Code != ""
		}
		switch {
		case t.Code != reasons.LoopItem && t.Code != reasons.UnknownItem, hasErrors(t):
		case t.Deferred == "" && !slices.ContainsFunc(t.Hosts, mayRun):
			continue
		case t.Code == reasons.UnknownItem:
			name := itemPosition.ReplaceAllString(t.Step, "[*]/")
			key := name
			for _, c := range taskChanges(t) {
				key += fmt.Sprintln(c.Host, c.Text(), c.Before, c.After)
			}
			if i, seen := first[key]; seen {
				kept[i].Step = name
				continue
			}
			first[key] = len(kept)
		}
		kept = append(kept, t)
	}
	return kept
}

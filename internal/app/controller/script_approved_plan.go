package controller

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// The approved plan of a Lua script works as a checklist, with one entry for each task and host. When the running script
// reaches a task, the task is planned again, and consumeApproved ticks off the entry that covers it. That entry must have
//
//  1. the same task name, host and item, and the same arguments from the script (sameTask);
//  2. changes that cover the new ones, by the engine's rule for HCL tasks (HostPlan.Covers); and
//  3. the same commands and new values (describeEffect).
//
// Throughout, "was" is an entry of the approved plan, and "now" is one that the run has just planned. The parameter
// stemOf turns a task's path into its stem; see checklistEntry.

// checklist holds the approved changes that the run has not made yet.
type checklist struct {
	remaining  []checklistEntry
	blocks     []engine.BlockPlan // the rolling blocks
	incomplete bool               // the plan has warned that the run may make further changes
	// calls says, by task path, how certain the plan was that the script would make the call.
	calls map[string]plannedCall
	// clockReadings are the clock values that the script has read in the plan. The run gets the same values.
	clockReadings []replay.Entry
}

// checklistEntry is what one task does on one host.
type checklistEntry struct {
	path string
	// stem is the path without the number that tells repeated tasks apart: "job/file" for "job/file-2". Tasks are matched
	// by stem, because parallel functions may be numbered differently in the run.
	stem       string
	argsDigest string // of the arguments that the script has passed
	engine.HostPlan
}

// forAllHosts reports whether h is the single entry of a task whose whole planning was deferred to the run.
func (h checklistEntry) forAllHosts() bool { return h.Host == "" }

func newChecklist(p *engine.Plan, stemOf func(string) string, readings []replay.Entry) *checklist {
	return &checklist{remaining: checklistEntries(p, stemOf), blocks: p.Blocks, incomplete: len(p.Incomplete) > 0, clockReadings: readings}
}

// consumeApproved removes a task's changes from the approved list, and returns those that the plan did not show. A
// command that was shown once may run once.
func (s *checklist) consumeApproved(task []checklistEntry) (unshown []string) {
	for _, now := range task {
		i := slices.IndexFunc(s.remaining, func(was checklistEntry) bool { return was.covers(now) })
		switch {
		case i < 0:
			unshown = append(unshown, now.describe()...)
		case !s.remaining[i].forAllHosts(): // otherwise the next host needs the entry too
			s.remaining = slices.Delete(s.remaining, i, i+1)
		}
	}
	return unshown
}

// covers reports whether the approved entry h meets all three conditions for now.
func (h checklistEntry) covers(now checklistEntry) bool {
	if !h.sameTask(now) || !h.Covers(now.Changes) {
		return false
	}
	for _, c := range now.Changes {
		i := slices.IndexFunc(h.Changes, func(was module.Change) bool { return was.ID == c.ID })
		shownExactly := i >= 0 && h.Changes[i].Predicted == "" // a forecast promises no values
		if shownExactly && describeEffect(h.Changes[i]) != describeEffect(c) {
			return false
		}
	}
	return true
}

func (h checklistEntry) sameTask(now checklistEntry) bool {
	return h.stem == now.stem && h.argsDigest == now.argsDigest && (h.forAllHosts() || (h.Host == now.Host && h.Item == now.Item))
}

// describeEffect is the command of a change, or else its new values.
func describeEffect(c module.Change) string {
	if isCommand := c.Impact.Opaque; isCommand {
		return c.Text()
	}
	if c.Varies { // such as an estimate, which differs from plan to plan
		return ""
	}
	after, _ := json.Marshal(c.After) // a module must show values that JSON can hold
	return string(after)
}

// limitBlocks caps the parallelism of rolling blocks at the approved value, because the run plans each block again.
func (s *checklist) limitBlocks(p *engine.Plan) {
	for i, now := range p.Blocks {
		for _, shown := range s.blocks {
			if shown.Name == now.Name && shown.Limit > 0 {
				p.Blocks[i].Limit = min(shown.Limit, now.AtOnce)
			}
		}
	}
}

// checklistEntries flattens a plan into checklist entries. Work that can only be planned during the run (Deferred) gets an
// entry without changes. A prompt to the user (Change.Asks) needs no approval, and is left out.
func checklistEntries(p *engine.Plan, stemOf func(path string) string) (all []checklistEntry) {
	for _, t := range p.Tasks {
		if t.Deferred != "" {
			all = append(all, checklistEntry{t.Step, stemOf(t.Step), t.Call, engine.HostPlan{Deferred: t.Deferred, Code: t.Code}})
		}
		for _, h := range t.Hosts {
			h.Changes = slices.DeleteFunc(slices.Clone(h.Changes), func(c module.Change) bool { return c.Asks })
			if len(h.Changes) > 0 || h.Deferred != "" {
				all = append(all, checklistEntry{t.Step, stemOf(t.Step), t.Call, h})
			}
		}
	}
	return all
}

func (h checklistEntry) describe() (lines []string) {
	if h.Deferred != "" {
		return []string{"was not planned: task " + h.stem}
	}
	for _, c := range h.Changes {
		lines = append(lines, fmt.Sprintf("was not planned on %s: %s", c.Host, c.Summary))
	}
	return lines
}

package controller

import (
	"fmt"
	"strings"
)

// scriptNotes collects facts that may explain a surprising result of a Lua script, such as a refused task whose error
// the script has caught. They are shown as warnings when the script ends.
type scriptNotes struct {
	unstarted     []unstartedTask
	skipped       string   // the last command or request that --check did not perform
	hiddenByLimit string   // the host that --limit hid from the last call of hosts()
	warnedHosts   []string // nodes of other clusters that have had their warning
}

// unstartedTask is a task that was refused or not approved.
type unstartedTask struct {
	name string
	err  error
}

// warnings are the notes that apply to a script that ended with the error failed, which may be nil.
func (n scriptNotes) warnings(failed error) []string {
	var all []string
	for _, t := range n.unstarted {
		if failed == nil || !strings.Contains(failed.Error(), t.err.Error()) {
			all = append(all, fmt.Sprintf("task %s did not start: %s", t.name, t.err))
		}
	}
	if n.hiddenByLimit != "" && failed != nil {
		all = append(all, fmt.Sprintf("hosts() did not return %s because --limit excludes it; add it to --limit, or skip hosts that are not found", n.hiddenByLimit))
	}
	if n.skipped != "" {
		all = append(all, fmt.Sprintf(
			"calls that may change something were skipped and returned empty output (last: %s); pass {changes = false} to calls that only read", n.skipped))
	}
	return all
}

func (s *scriptRun) updateNotes(update func(*scriptNotes)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	update(&s.notes)
}

package replay

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// The engine finds the progress of a called HCL runbook by the call's path, such as "job/backup-2". The number depends on the
// order of the calls, which parallel items and edits alter. So the path is recorded, and an unfinished call keeps it.

// ChooseRunbookPath returns the path for a call of the user's HCL runbook. next returns the next numbered path.
func (c *Call) ChooseRunbookPath(next func() string) string {
	reserved := map[string]bool{}
	for _, old := range c.scope.past.calls {
		reserved[c.scope.pathOf(old)] = true
	}
	if c.path = c.scope.pathOf(c.recordedCall()); c.path != "" {
		return c.path
	}
	free := next()
	for reserved[free] {
		free = next()
	}
	if !c.IsRetried() { // A retry whose first path is unknown has only the records of its commands.
		c.path = free
	}
	return free
}

// RunbookPath returns the path below which the journal has the call's progress, or "". c may be nil.
func (c *Call) RunbookPath() string {
	if c == nil {
		return ""
	}
	return c.path
}

// HostsToStartOver returns the hosts on which a review has decided to repeat the call's commands.
func (c *Call) HostsToStartOver() map[string]resume.Reason { return c.recordedCall().hostsToStartOver }

// pathOf returns the path of an unfinished call, or "". c may be nil.
func (l *Log) pathOf(c *pastCall) string {
	if c == nil || c.isFinished() || len(c.Tasks) != 1 {
		return ""
	}
	recorded := c.Path
	if recorded == "" {
		recorded = l.legacyPath(c)
	}
	if heir := l.past.lastAtPath[recorded]; heir != nil && heir != c {
		return ""
	}
	return recorded
}

// legacyPath finds the path of a call that an older release has made: it is stored with the outputs, or has no number.
func (l *Log) legacyPath(c *pastCall) string {
	stem := c.Tasks[0]
	var attempts []map[string]string
	if l.cfg.Files != nil {
		data, _ := l.cfg.Files.LoadOutputs(c.address().legacyKey("paths"))
		_ = json.Unmarshal(data, &attempts) // most calls have no such record
	}
	for _, paths := range slices.Backward(attempts) {
		for declared, step := range paths {
			return strings.TrimSuffix(step, strings.TrimPrefix(declared, path.Base(stem)))
		}
	}
	for _, other := range l.past.calls {
		if other != c && slices.Contains(other.Tasks, stem) {
			return ""
		}
	}
	return stem
}

// LegacyKey returns the key under which older releases have stored a record of the call.
func (c *Call) LegacyKey(name ...string) string { return c.recordedCall().address().legacyKey(name...) }

func (a address) legacyKey(name ...string) string {
	return fmt.Sprintf("call %q %q %q", a.scope, a.key, name)
}

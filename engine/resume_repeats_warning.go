package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// warnOfRepeatedCommand warns before a resume repeats a command that has already succeeded. The plan normally lists such
// commands under "Start over", so the warning is given only where the user may not learn it from that list:
//   - after a crash, when the run may continue unattended;
//   - in a script's retried task() call, whose commands an older release did not record;
//   - for a module written in Lua.
func (r *run) warnOfRepeatedCommand(ctx context.Context, n *node, host string, c module.Change) {
	replaysCrash := r.b.past != nil && r.e.cfg.Replay
	isUnlisted := r.b.past != nil && n.usesSiteModule() // That list omits the modules written in Lua.
	if !replaysCrash && !r.b.scriptCall.IsRetried() && !isUnlisted {
		return
	}
	isCommand := (c.Impact.Opaque && n.usesGeneralModule()) || (c.Imperative && n.usesSiteModule())
	isRepeatableHook := c.Hook != "" || r.b.repeatsOnResume(n)
	hasOwnWarning := replaysCrash && r.b.past.regeneratedOutputs.has(n.task.Path)
	if isCommand && !isRepeatableHook && !hasOwnWarning && hasSucceeded(r.e.cfg.Past.Progress, n.keyOn(host), c.ID) {
		text := "task " + cmp.Or(n.task.Name, n.spec.Name) + " runs again, although it has succeeded on this host before the resume"
		r.e.tell(ctx, n.task.Path, host, event.Warning{Text: text})
	}
}

func hasSucceeded(entries []progress.Entry, task progress.Key, changeID string) bool {
	return slices.ContainsFunc(entries, func(e progress.Entry) bool {
		isSuccess := e.Kind == progress.Made || e.Kind == progress.Unchanged
		return isSuccess && e.Step == task.Step && e.Host == task.Host && e.Change == changeID
	})
}

// warnOfOmittedTask warns if the retry of a runbook that a script has called skips a task because of a new read. In "start the
// service if it was running", that read now sees the service that the first attempt has stopped.
func (r *run) warnOfOmittedTask(ctx context.Context, n *node, c *call) {
	isSkippedByCondition := c != nil && c.skip != "" && n.task.Condition != ""
	if !isSkippedByCondition || !n.isUserTask() || !r.b.scriptCall.IsRetried() {
		return
	}
	for _, source := range r.b.nodes[:n.index] {
		if source.outputsUsed() && r.b.refersToResult(n, source) {
			r.e.tell(ctx, n.task.Path, c.host, event.Warning{Text: "task " + n.nameInScriptLog() + " is skipped, but the first attempt may have changed what " +
				source.nameInScriptLog() + " reports. Check whether the task is still needed"})
			return
		}
	}
}

package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// This file warns when a resume repeats work unexpectedly. r.b.past is the work done before the resume. If a Lua script
// has started this run by calling task(), r.b.scriptCall is that call, which is retried if it has failed or was interrupted.

// warnOfRepeatedCommand warns before a resume repeats a command that has already succeeded. The plan normally lists such
// commands under "Start over", so the warning is given only where the user may not learn it from that list:
//   - after a crash, when the run may continue unattended;
//   - in a retried task() call, because the journal of an older pxrun does not record the commands inside such a call;
//   - for a module written in Lua.
func (r *run) warnOfRepeatedCommand(ctx context.Context, n *node, host string, c module.Change) {
	replaysCrash := r.b.past != nil && r.e.cfg.Replay
	isUnlisted := r.b.past != nil && n.usesSiteModule() // "Start over" omits the modules written in Lua.
	retriesWholeCall := r.b.past == nil && r.b.scriptCall.IsRetried()
	if !replaysCrash && !retriesWholeCall && !isUnlisted {
		return
	}
	isCommand := (c.Impact.Opaque && n.usesGeneralModule()) || (c.Imperative && n.usesSiteModule())
	isRepeatableHook := c.Hook != "" || r.b.repeatsOnResume(n)
	hasOwnWarning := replaysCrash && r.b.past.regeneratedOutputs.has(n.task.Path) // noteRegeneratedOutput warns of a lost output.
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

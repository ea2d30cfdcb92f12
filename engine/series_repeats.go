package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A Lua script calls an HCL runbook in which a module stops a guest, a command starts the guest, and a third task fails. The
// resume retries the call. It normally skips finished commands, but it plans the module again, which stops the guest once more.
// So when such a task makes a change, the finished commands after it must run again too. The type node is a task.

// canRevertCommands reports whether a task may change a host again in the retry. That excludes commands and checks.
func (b *book) canRevertCommands(n *node) bool {
	isCommand := b.resumesByScriptLog(n) && n.footprintOfModule().Writes == traits.Anything
	return !isCommand && n.affectsLaterTasks()
}

// followsRepeatedTask reports whether such a task changes the host before task n. fresh has the changes of this retry.
func (b *book) followsRepeatedTask(n *node, host string, fresh *freshChanges) bool {
	return slices.ContainsFunc(b.nodes, func(earlier *node) bool {
		if !n.comesAfter(earlier) || !b.canRevertCommands(earlier) {
			return false
		}
		if earlier.hasOneResultForAllHosts() {
			return fresh.has(earlier, anyHost)
		}
		return fresh.has(earlier, host)
	})
}

// dropLaterCommands is called before task n changes a host. It cancels the records of the finished commands after n, so that
// they run again even if this retry stops before it reaches them.
func (r *run) dropLaterCommands(ctx context.Context, n *node, host string) error {
	if r.e.cfg.Past == nil || r.b.scriptCall == nil || !r.b.canRevertCommands(n) {
		return nil
	}
	return r.b.scriptCall.DropCommands(ctx, func(old replay.Command) bool {
		isLater := slices.ContainsFunc(r.b.nodes, func(later *node) bool { return later.comesAfter(n) && later.nameInScriptLog() == old.Task })
		return isLater && (old.Host == host || n.hasOneResultForAllHosts())
	})
}

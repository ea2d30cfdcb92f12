package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// A Lua script calls an HCL runbook, which changes a config file and fails before the follow-up task that restarts the service.
// The retry of that call finds the file correct, and would omit the restart. So the script's log records that the file's task
// has made a change, until the last of its follow-ups has made one too. The type node is a task.

// recordFollowedChange updates the script's log after a successful change.
func (r *run) recordFollowedChange(ctx context.Context, act *target, change module.Change) {
	n, c := act.n, act.currentCall()
	if r.b.scriptCall == nil || c == nil || isFromHook(change) || !n.isUserTask() {
		return
	}
	var err error
	countsAsChange := act.output == nil || !act.output.unchanged // A command's changed_when may deny it.
	if countsAsChange && len(r.b.followUpsInCall(n)) > 0 {
		err = r.b.scriptCall.RecordChangedTask(ctx, n.keyInScriptLog(c))
	}
	for _, source := range r.b.nodes {
		followUps := r.b.followUpsInCall(source)
		if isLast := len(followUps) > 0 && followUps[len(followUps)-1] == n; !isLast {
			continue
		}
		settled := replay.Command{Task: source.nameInScriptLog(), Unchanged: true} // for all hosts
		seesOtherHosts := func(task *node) bool {
			return task.hasOneResultForAllHosts() || !slices.Equal(task.sortedHosts(), source.sortedHosts())
		}
		if !source.hasOneResultForAllHosts() && !slices.ContainsFunc(followUps, seesOtherHosts) {
			settled.Host = c.host
		}
		err = errors.Join(err, r.b.scriptCall.RecordChangedTask(ctx, settled))
	}
	if err != nil {
		r.e.tell(ctx, n.task.Path, c.host, event.Warning{Text: "cannot record the change, so a resume may omit or repeat follow-up tasks: " + err.Error()})
	}
}

// followUpsInCall returns the tasks that depend on a change of source, directly or through each other, in their order.
func (b *book) followUpsInCall(source *node) (followUps []*node) {
	followed := map[string]bool{source.task.Declared: true}
	for _, n := range b.nodes[source.index+1:] {
		if slices.ContainsFunc(n.task.Follows, func(path string) bool { return followed[path] }) {
			followed[n.task.Declared] = true
			followUps = append(followUps, n)
		}
	}
	return followUps
}

// sortedHosts returns the hosts of a task, or nil if they are not known yet.
func (n *node) sortedHosts() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Sorted(slices.Values(n.hosts))
}

// keyInScriptLog identifies a task with the host and item for which c has evaluated it.
func (n *node) keyInScriptLog(c *call) replay.Command {
	return replay.Command{Task: n.nameInScriptLog(), Host: n.hostKey(c.host), Item: c.item}
}

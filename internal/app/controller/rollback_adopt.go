package controller

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// A rollback can fail after it has installed the old packages on a node, for example at the reboot. A second rollback
// then finishes that node without changing a package. Its journal must still name the node, in a rollbacks.Restoring
// event, or the node's rollback would count as unfinished for ever.

// adoptRollback records that this run continues the unfinished rollback of another run. Normally the "downgrade" task
// emits Restoring, but only for the nodes on which it still has packages to change.
func (s *session) adoptRollback(ctx context.Context, plan *engine.Plan) {
	if !s.isRollback() || !s.req.selectsAllTasks() || plan.Blocked() != nil {
		return
	}
	upgrade := s.upgradeToRollBack
	if upgrade == nil { // a saved plan or a resume has not looked for it
		upgrade = s.findUpgrade(ctx)
	}
	if upgrade == nil {
		return
	}
	restoring := rollbacks.Restoring{Upgrades: []string{upgrade.ID}, Partial: slices.ContainsFunc(s.req.Arguments, narrowsRollback)}
	for _, host := range rollbackHosts(plan) {
		if hasUnfinishedRollback(upgrade, host) {
			_ = s.bus.Emit(ctx, "", host, restoring) // the run's next event reports a journal that cannot be written
		}
	}
}

func (s *session) isRollback() bool {
	return s.book.Name == rollbacks.RunbookName && runbookInfo(s.doc, rollbacks.RunbookName).BuiltIn && s.book.Cluster != nil
}

// narrowsRollback reports whether an argument limits a rollback to a part of the update.
func narrowsRollback(argument string) bool {
	_, value, _ := strings.Cut(argument, "=")
	narrows := slices.Contains([]string{"kernel_only", "packages"}, assignedName(argument))
	return narrows && !slices.Contains([]string{"", "false", "[]"}, value)
}

// rollbackHosts are the nodes that a plan rolls back, or finds rolled back.
func rollbackHosts(plan *engine.Plan) (hosts []string) {
	task := lists.First(plan.Tasks, func(t engine.TaskPlan) bool { return t.Module == "downgrade" })
	for _, h := range task.Hosts {
		if !slices.ContainsFunc(plan.Offline, func(n offline.Skipped) bool { return n.Node == h.Host }) {
			hosts = append(hosts, h.Host)
		}
	}
	return hosts
}

// hasUnfinishedRollback reports whether the last separate run that rolled the upgrade back on host has not finished.
// Without such a run, the upgrade may have begun a rollback itself (on_node_failure = "rollback"). That one counts as
// unfinished here, whatever its outcome.
func hasUnfinishedRollback(upgrade *journal.Record, host string) bool {
	if last := upgrade.Rollbacks.On(host); last.Run != "" {
		return !last.Finished
	}
	own := rollbacks.RollbacksIn(upgrade.History.Rollback)[upgrade.ID]
	return slices.Contains(own.Hosts, host)
}

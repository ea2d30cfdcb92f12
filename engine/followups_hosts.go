package engine

import "github.com/pxrun/pxrun/internal/plan/followup"

// A follow-up task (a handler) is tracked separately for each host. A task (node) that runs once for all hosts is tracked
// under the placeholder onAllHosts, because it may run on a different host next time.

// followUpHost returns the name under which a follow-up is tracked for a host.
func (n *node) followUpHost(host string) string {
	if n.runsForAllHosts() {
		return onAllHosts
	}
	return host
}

// runsForAllHosts reports whether a task is cluster-wide or has run_once. It is false in a rolling block, where such a
// task is part of the work on one host.
func (n *node) runsForAllHosts() bool { return !n.isInRollingBlock() && n.hasOneResultForAllHosts() }

func hostsOverlap(a, b string) bool { return a == onAllHosts || b == onAllHosts || a == b }

// isConcernedByChange reports whether a change of the task source triggers follow-up n on a host. If both tasks are in the same
// rolling block, only a change on that host counts.
func (n *node) isConcernedByChange(source *node, change followup.Note, host string) bool {
	return !n.sharesRollingBlockWith(source) || hostsOverlap(change.Host, host)
}

package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// DelegatesOf lists the hosts to which the task is delegated when it runs for the given hosts.
func (t *Task) DelegatesOf(hosts ...string) (delegates []string) {
	if t.DelegateTo != "" {
		return []string{t.DelegateTo}
	}
	for _, host := range hosts {
		if delegate := t.Delegates[host]; delegate != "" {
			delegates = lists.AppendNew(delegates, delegate)
		}
	}
	return delegates
}

func (n *node) isDelegated() bool { return n.task.DelegateTo != "" || len(n.task.Delegates) > 0 }

// machineOf is the delegate of a host, or else the host.
func (n *node) machineOf(host string) string {
	return cmp.Or(n.task.DelegateTo, n.task.Delegates[host], host)
}

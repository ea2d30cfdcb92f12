package incident

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// BaselineAt makes a mark for a past moment at which nobody took one. A present state whose beginning no trace tells,
// such as a degraded pool, counts as older than it.
func BaselineAt(ctx context.Context, hosts []string, connect health.Connector, w pve.Wanted, at time.Time) Baseline {
	early := Baseline{Nodes: map[string]NodeBaseline{}}
	for _, host := range hosts {
		early.Nodes[host] = NodeBaseline{At: at.Add(-lookBack)}
	}
	r := Read(ctx, hosts, connect, w, early)
	r.nodes = lists.Map(r.nodes, func(n node) node { return n.asOf(at) })
	return r.Baseline()
}

// asOf leaves out what has happened after a time.
func (n node) asOf(at time.Time) node {
	n.now = at
	n.journal = lists.Filter(n.journal, func(e entry) bool { return !e.at().After(at) && at.Sub(e.at()) <= lookBack })
	n.bootErrors = lists.Filter(n.bootErrors, func(e entry) bool { return !e.at().After(at) })
	n.tasks = lists.Filter(n.tasks, func(t task) bool { return !t.Start.After(at) })
	switch {
	case len(n.journal) > 0:
		n.boot = n.journal[len(n.journal)-1].Boot
	case n.booted.After(at):
		n.boot = "-1" // journalctl's name for the boot before this one
	}
	return n
}

package incidents

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

const (
	// answersWithin limits a ping. A dead connection would take a minute to fail.
	answersWithin = 5 * time.Second
	// workingPatience is for a silent node whose tasks still run, such as a hook that flashes firmware.
	workingPatience = time.Hour
)

// mayBeSilent reports whether a node's silence is expected. A rollback repairs what it can, beside nodes that have failed.
func (w *Watch) mayBeSilent(t module.Target, node string) bool {
	if rollbacks.Tolerates(t).BrokenNodes {
		return slices.Contains(w.out(t), node)
	}
	off := slices.Contains(t.Rules().OfflineNodes(), node)
	return off || t.Upgrade().Activity(node) == module.Rebooting
}

// excused are the nodes that are out, without those that have fallen silent unexpectedly.
func (w *Watch) excused(t module.Target) []string {
	return lists.Filter(w.out(t), func(node string) bool { return !w.reading.Silent(node) || w.mayBeSilent(t, node) })
}

// needsPing reports whether a node must answer a ping before it is read. A doubt is confirmed without that time limit,
// since a node may only be slow.
func (w *Watch) needsPing(t module.Target, node string) bool {
	away := !slices.Contains(present(t), node)
	if w.mayBeSilent(t, node) {
		return away
	}
	return len(w.doubts) == 0 && (away || w.polling)
}

// readable leaves out the nodes that are down for their reboot. connect fails at once for others that miss their ping.
func (w *Watch) readable(ctx context.Context, t module.Target) (nodes []string, connect health.Connector) {
	ctx, cancel := context.WithTimeout(ctx, answersWithin)
	defer cancel()
	all := t.Cluster().Nodes
	pings := wait.All(all, len(all), func(node string) error {
		if !w.needsPing(t, node) {
			return nil
		}
		return members.Do(ctx, t, node, transport.Command{Argv: []string{"true"}})
	})
	failed := map[string]error{}
	for i, node := range all {
		failed[node] = pings[i]
		if pings[i] == nil || !w.mayBeSilent(t, node) {
			nodes = append(nodes, node)
		}
	}
	return nodes, func(ctx context.Context, node string) (transport.Conn, error) {
		if err := failed[node]; err != nil {
			return nil, err
		}
		return t.Conn(ctx, node)
	}
}

// silentAtWork reports whether a doubt is the silence of another node whose tasks still run.
func (w *Watch) silentAtWork(t module.Target, i incident.Incident) bool {
	working := t.Upgrade().Activity(i.Node) == module.Working && !slices.Contains(present(t), i.Node)
	return working && w.reading.Silent(i.Node)
}

// waitLimit is how long the present doubts may last.
func (w *Watch) waitLimit(t module.Target) time.Duration {
	if slices.ContainsFunc(w.doubts, func(i incident.Incident) bool { return !w.silentAtWork(t, i) }) {
		return patience
	}
	return workingPatience
}

package storage

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

const (
	// settling is how long after a change of storage.cfg a node may not have told of a storage yet.
	settling = time.Minute
	// silence is how long a node may tell nothing of a storage: pvestatd goes round every ten seconds (reference §2.2).
	silence = time.Minute
)

// warnSilent tells on which of some nodes a storage that is as wanted does not seem to work. It asks what can be asked
// without waiting long: the mounts of shares, and what the nodes have told the cluster.
func (w *world) warnSilent(ctx context.Context, t module.Target, a storageArgs, have config.Section, among []string, changing bool) {
	if a.Disable != nil && *a.Disable {
		t.Output().Intended("storage "+have.ID, "")
	}
	if have.Is("disable") {
		if a.Disable == nil {
			t.Output().Found(finding.SwitchedOff("storage "+have.ID, "disable = false"))
		}
		return
	}
	var nodes []string
	for _, node := range storage.NodesOf(have, w.Nodes) {
		if w.View.Online(node) && w.joined(node) && slices.Contains(among, node) {
			nodes = append(nodes, node)
		}
	}
	hanging := storage.Hanging(ctx, have, nodes, t.Conn)
	for _, node := range nodes {
		saw := ""
		switch {
		case slices.Contains(hanging, node):
			saw = fmt.Sprintf("does not respond on this node: accessing %s took more than %d s", storage.MountOf(have), storage.HangSeconds)
		case !changing:
			saw = w.silent(node, have.ID)
		}
		if saw != "" && !acceptsAbsence(t, node, have.ID) {
			t.Output().Found(finding.Finding{
				Subject: "storage " + have.ID, Host: node, State: finding.Unreachable,
				Text: fmt.Sprintf("storage %s %s (check: timeout 30 pvesm status; %s)", have.ID, saw, lookFurther(a)),
			})
		}
	}
}

// acceptsAbsence reports whether the site accepts that a storage does not work on a node.
func acceptsAbsence(t module.Target, node, id string) bool {
	return accept.PolicyOf(t).Allows(pve.StorageProblem(node, id))
}

// joined is false for a node that has yet to join the node that was read, and so tells it nothing.
func (w *world) joined(node string) bool {
	return node == w.From || slices.ContainsFunc(w.States, func(s pve.NodeState) bool {
		return s.Host == node && s.ClusterName() == w.Cluster
	})
}

// warnUnscheduled tells of those of some nodes that start no jobs.
func (w *world) warnUnscheduled(t module.Target, among ...string) {
	for _, s := range w.States {
		if s.IsDown("pvescheduler") && slices.Contains(among, s.Host) {
			t.Output().Found(finding.Finding{
				Subject: "pvescheduler", Host: s.Host, State: finding.Stopped,
				Text: "pvescheduler is not running, so the node starts no backup or replication jobs", Fix: "systemctl start pvescheduler",
			})
		}
	}
}

func lookFurther(a storageArgs) string {
	if look := lookAt(a); look != lookAt(storageArgs{}) {
		return look
	}
	return "systemctl status pvestatd"
}

// silent says what a node has not told of a storage that it may use; "" if it has, or cannot have yet.
func (w *world) silent(node, id string) string {
	rows := w.Rows[node]
	row, told := rows[id]
	switch {
	case w.Now.Sub(w.Changed) < settling:
		return ""
	case !told && len(rows) == 0:
		return "has an unknown state here: the node has not reported any storage for five minutes"
	case !told:
		return "has not been active on this node for five minutes"
	}
	if ago := w.Now.Sub(time.Unix(row.Time, 0)); ago > silence {
		return fmt.Sprintf("was last reported by this node %s ago; the normal interval is ten seconds", humanize.Span(ago.Round(time.Second)))
	}
	return ""
}

package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// attendance is who answers of a cluster's nodes.
type attendance struct {
	present []pve.NodeState
	absent  []string
	err     error // why the absent ones could not be read
}

func attend(states []pve.NodeState) (a attendance) {
	for _, s := range states {
		if s.Err == nil {
			a.present = append(a.present, s)
		} else {
			a.absent, a.err = append(a.absent, s.Host), errors.Join(a.err, s.Err)
		}
	}
	return a
}

// formed reports whether the nodes that answer are all quorate members of the cluster.
func (a attendance) formed(cluster string) bool {
	members := pve.MembersOf(a.present, cluster)
	return len(members) > 0 && len(members) == len(a.present) && len(pve.WithQuorum(members)) == len(members)
}

// spared reports whether a recovery forms the cluster without the absent nodes. None may be a member yet, and they must
// be too few to have formed a cluster of their own: at a tie, the first node of the inventory decides.
func (a attendance) spared(t module.Target) bool {
	conf := pve.NewestConf(pve.MembersOf(a.present, clusterName(t, "")))
	for _, node := range a.absent {
		if _, member := conf.Node(node); member || !t.Memory().SetbackLog().SkipsNode(node) {
			return false
		}
	}
	winsTie := len(a.present) == len(a.absent) && !slices.Contains(a.absent, t.Cluster().Nodes[0])
	return len(a.present) > len(a.absent) || winsTie
}

// excuse is nil if a task that changes nothing can do without the absent nodes: --limit leaves them out, and the others
// are a quorate cluster.
func (a attendance) excuse(t module.Target, cluster string) error {
	switch {
	case a.spared(t):
	case a.err != nil && !a.formed(cluster):
		return depends.OnAllHosts(a.err)
	case slices.ContainsFunc(a.absent, t.Selected):
		return a.err
	}
	return nil
}

// plan plans a task whose changes need every node. While one is absent, it passes only if it has nothing to do.
func (a attendance) plan(t module.Target, cluster string, plan func() ([]module.Change, error)) ([]module.Change, error) {
	if a.err == nil {
		return plan()
	}
	if a.formed(cluster) {
		if changes, err := plan(); err != nil || len(changes) > 0 {
			return nil, depends.OnAllHosts(a.err) // what it refuses may be due to the absence
		}
	}
	return nil, a.excuse(t, cluster)
}

// readPresent reads the nodes for the outputs of a task.
func readPresent(ctx context.Context, t module.Target, cluster string) ([]pve.NodeState, error) {
	a := attend(readNodes(ctx, t, offline.Without(t, t.Cluster().Nodes)))
	return a.present, a.excuse(t, cluster)
}

var _ offline.Finder = healthArgs{}

// FindOffline implements offline.Finder.
func (healthArgs) FindOffline(ctx context.Context, t module.Target, unreachable []string) []string {
	return members.FindOffline(ctx, t, unreachable)
}

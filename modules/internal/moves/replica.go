package moves

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// readReplicas returns the zero value for a node that cannot be read, and warns of it.
func readReplicas(ctx context.Context, t module.Target, node string) storage.Replicas {
	known, _ := module.Remember(t, "replicas "+node, module.UntilWrite, func() (storage.Replicas, error) {
		listed, err := members.Exec(ctx, t, node, transport.Command{Script: storage.ReplicasScript(storage.ListReplicas), Timeout: 2 * time.Minute})
		if err != nil {
			t.Warn(node, fmt.Sprintf("cannot list the replicas on this node. Fix this before you abandon a guest or accept a loss of data: %v", err))
			return storage.Replicas{}, nil // the failure is remembered too
		}
		return storage.ParseReplicas(string(listed.Stdout)), nil
	})
	return known
}

// ReadReplica judges a guest's replica on a node. It asks that node, and any that are named besides.
func ReadReplica(ctx context.Context, t module.Target, storages []config.Section, g guest.Guest, node string, besides ...string) guest.Replica {
	nodes := map[string]storage.Replicas{}
	for _, name := range append(besides, node) {
		nodes[name] = readReplicas(ctx, t, name)
	}
	return guest.JudgeReplica(g, node, storages, nodes)
}

// HasReplica reports whether a replica of a volume is seen on a node.
func HasReplica(ctx context.Context, t module.Target, storages []config.Section, node string, v guest.Volume) bool {
	dataset := v.Dataset(storages)
	return dataset != "" && !readReplicas(ctx, t, node).Taken[dataset].IsZero()
}

// DescribeReplica names a guest's replica on a node, with the date of its oldest disk; "" if none is seen there.
// It does not ask the guest's own node, which may be lost.
func DescribeReplica(ctx context.Context, t module.Target, storages []config.Section, node string, g guest.Guest) string {
	r := ReadReplica(ctx, t, storages, g, node)
	if r.Taken.IsZero() {
		return ""
	}
	text := fmt.Sprintf("its replica on %s from %s", node, r.Taken.UTC().Format("2006-01-02 15:04 MST"))
	if r.State != guest.Current {
		text += fmt.Sprintf(" (%s: %s)", r.State, r.Why)
	}
	return text
}

package moves

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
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

// AdmitFirstSync refuses to start the replication of a guest to a node that may have the only copy of a volume.
// A sync deletes the replicas of volumes that the guest does not have (pve-manager, pvesr.pm, prepare_local_job),
// and a restored guest has no data in a volume that backups skip. It also returns the loss, for a plan that accepts it.
func AdmitFirstSync(ctx context.Context, t module.Target, g guest.Guest, node string) (string, module.Refusals) {
	replicas := readReplicas(ctx, t, node)
	var lost []string
	for dataset := range replicas.Taken {
		name := path.Base(dataset)
		restored := slices.ContainsFunc(g.Volumes, func(v guest.Volume) bool { return v.Name() == name && !v.NotBackedUp })
		if strings.Contains(name, fmt.Sprintf("-%d-", g.ID)) && !restored {
			lost = append(lost, dataset)
		}
	}
	if lost == nil && !replicas.Now.IsZero() {
		return "", nil
	}
	slices.Sort(lost)
	loss := fmt.Sprintf("the sync destroys replicas that may be the only copy of data of %s: %s",
		g, cmp.Or(strings.Join(lost, ", "), "the node's replicas cannot be listed"))
	problem := checks.Problem{Check: "sole_replica", Node: node, Subject: fmt.Sprint(g.Kind, g.ID)}
	return loss, accept.RefuseProblem(t, accept.PolicyOf(t), problem, &module.Refusal{
		Host: node,
		Gate: "first sync",
		Saw:  loss,
		Want: "only replicas whose data the guest has",
		Fix:  "to keep a replica, give it a name without the guest's ID (zfs rename). Otherwise remove it (zfs destroy -r)",
	})
}

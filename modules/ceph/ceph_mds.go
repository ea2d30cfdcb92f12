package ceph

import (
	"context"
	_ "embed"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed ceph_mds.md
var mdsDoc string

type mdsArgs struct {
	Nodes  inventory.Refs `hcl:"nodes,optional" doc:"The nodes (default: the task's hosts)." example:"cluster.lab.nodes"`
	Ensure string         `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the servers should exist."`
}

// Traits implements traits.Declarer.
func (*mdsArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Ceph,
		Rank:      8,
		Effects:   forecast.Ceph,
		DependsOn: setup(),
		Part:      traits.BeforeRestore,
	}
}

// Validate checks the names: Ceph takes no id that begins with a digit.
func (a *mdsArgs) Validate() error { return checkMDS("nodes", a.Nodes) }

func checkMDS(argument string, nodes inventory.Refs) error {
	for _, name := range nodes {
		if name != "" && name[0] >= '0' && name[0] <= '9' {
			return schema.At(argument, errors.New("a metadata server is named after its node, but "+name+" begins with a digit, which Ceph does not allow"))
		}
	}
	return nil
}

func cephMDS() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_mds", Summary: "Create metadata servers for CephFS", Doc: mdsDoc, Scope: module.PerCluster,
	}, onWorld(func(ctx context.Context, t module.Target, w *world, args mdsArgs) ([]module.Change, error) {
		hosts := inRun(t, args.Nodes)
		claimDaemons(t, "mds", args.Ensure, hosts...)
		if args.Ensure == "absent" {
			return w.done(t, w.withoutMDS(args.Nodes, hosts))
		}
		return w.done(t, w.metadataServers(hosts))
	}))
}

func (w *world) metadataServers(hosts []string) []module.Change {
	return w.daemons("mds", hosts, func(host string) bool { return w.will.mds[host] })
}

// withoutMDS plans to take metadata servers away. Each file system keeps one that is active.
func (w *world) withoutMDS(named inventory.Refs, hosts []string) []module.Change {
	const gate = "remove metadata servers"
	if len(named) == 0 {
		w.refuse("", gate, "no nodes are specified", "the nodes whose metadata servers should be removed", "", "set nodes = [...]")
		return nil
	}
	if !w.answers(gate) {
		return nil
	}
	running := len(w.Status.FS.ByRank) + w.Status.FS.Standby
	var changes []module.Change
	for _, host := range hosts {
		id, there := w.daemonOn(host, "mds")
		if !there || !w.need(host, gate) || !w.writable(host, gate) {
			continue
		}
		if d, _ := w.local[host].Daemon("mds", id); d.Unit.Running() {
			running--
		}
		if running < len(w.Filesystems) {
			w.refuse(host, gate, fmt.Sprintf("too few metadata servers would remain (servers: %d, file systems: %d)", running, len(w.Filesystems)),
				"one metadata server for each file system", "ceph fs status", "create a metadata server on another node first")
			continue
		}
		if running == len(w.Filesystems) && running > 0 {
			w.warn(host, "no standby metadata server will remain: a file system is unavailable while its metadata server restarts")
		}
		changes = append(changes, module.Change{
			ID: host + "/" + kindMDS, Host: host, Action: module.Delete, Risk: module.RiskDestructive, Summary: "remove metadata server " + id,
			AboutHost: true,
			Before:    map[string]any{"metadata server": id}, Apply: func(ctx context.Context, t module.Target) error { return removeMDS(ctx, t, host, id) },
		})
	}
	return changes
}

func removeMDS(ctx context.Context, t module.Target, host, id string) error {
	if err := ask(ctx, t, host, "mds ok-to-stop", id); err != nil {
		return &module.Refusal{Host: host, Gate: "remove metadata server " + id, Saw: said(err),
			Want: "file systems that keep working without this metadata server", Look: "ceph mds ok-to-stop " + id}
	}
	return removeDaemon(ctx, t, host, "mds", id)
}

package ceph

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

//go:embed ceph_flag.md
var flagDoc string

// hostFlags are those that can be set on a part of the CRUSH map.
var hostFlags = []string{"noout", "noin", "noup", "nodown"}

type flagArgs struct {
	Flag      string         `hcl:"flag,optional" default:"noout" oneof:"noout noin noup nodown norebalance norecover nobackfill noscrub nodeep-scrub notieragent pause" doc:"The OSD flag to set or unset."`
	Node      inventory.Refs `hcl:"node,optional" doc:"Limit noout, noin, noup or nodown to this node (default: the whole cluster)." example:"cluster.lab.pve1"`
	Ensure    string         `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the flag is set."`
	Temporary bool           `hcl:"temporary,optional" doc:"Unset the flag when the run is aborted, or when you run pxrun release."`
}

// Traits implements traits.Declarer.
func (*flagArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Ceph,
		Rank:      11,
		Effects:   forecast.Ceph,
		DependsOn: setup(),
		Part:      traits.BeforeRestore,
	}
}

// Validate checks what belongs together.
func (a *flagArgs) Validate() error {
	switch {
	case len(a.Node) > 1:
		return schema.At("node", fmt.Errorf("specify one node (got %d), or omit the argument \"node\" for the whole cluster", len(a.Node)))
	case len(a.Node) == 1 && !slices.Contains(hostFlags, a.Flag):
		return schema.At("node", fmt.Errorf("%s can only be set for the whole cluster; per-node flags are %s", a.Flag, strings.Join(hostFlags, ", ")))
	case a.Temporary && a.Ensure == "absent":
		return schema.At("temporary", errors.New("the argument \"temporary\" requires ensure = \"present\""))
	}
	return nil
}

func cephFlag() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_flag", Summary: "Set or unset a flag such as noout, for the cluster or one node", Doc: flagDoc, Scope: module.PerCluster,
	}, onWorld(func(ctx context.Context, t module.Target, w *world, args flagArgs) ([]module.Change, error) {
		node := strings.Join(args.Node, "")
		name := strings.TrimSpace("Ceph's flag " + args.Flag + " " + node)
		module.Claim(t, name, name).Ensure(args.Ensure)
		changes := w.flag(args)
		if len(changes) > 0 && args.Ensure == "absent" {
			if yes, err := held.Back(ctx, t, changes[0].Summary, held.Flag(args.Flag, node)); yes || err != nil {
				return nil, err
			}
		}
		if len(changes) > 0 && args.Ensure != "absent" && args.Flag == "pause" { // all reads and writes stop
			stops, err := moves.Stops(ctx, t, w.From, moves.OnCeph)
			if err != nil {
				return nil, err
			}
			changes[0].Risk = module.RiskDisruptive
			changes[0].Impact.Stops = stops
		}
		return w.done(t, changes)
	}))
}

// flag plans one flag.
func (w *world) flag(a flagArgs) []module.Change {
	gate := "set " + a.Flag
	if !w.answers(gate) {
		return nil
	}
	where, host := "the cluster", ""
	if len(a.Node) == 1 {
		host = a.Node[0]
		where = host
		if !w.bucket(host, gate) {
			return nil
		}
	}
	set := func(m *ceph.OSDMap) bool {
		if host != "" {
			return m.HasOn(host, a.Flag)
		}
		return m.Has(a.Flag) || a.Flag == "pause" && m.Has("pauserd") && m.Has("pausewr")
	}
	wanted := a.Ensure != "absent"
	if set(w.Map) == wanted && w.Map != nil {
		return nil
	}
	actor := w.actorBesides(host)
	id := kindFlag + "/" + a.Flag
	if host != "" {
		id += "/" + host
	}
	c := module.Change{
		ID: actor + "/" + id, Host: actor, Action: module.Create, Summary: fmt.Sprintf("set %s on %s", a.Flag, where),
		Before: map[string]any{a.Flag: !wanted}, After: map[string]any{a.Flag: wanted},
	}
	if !wanted {
		c.Action, c.Summary = module.Delete, fmt.Sprintf("unset %s on %s", a.Flag, where)
		c.Undoes = []string{c.ID}
	}
	if a.Temporary {
		c.Undo = &module.Undo{Host: actor, Summary: fmt.Sprintf("unset %s on %s", a.Flag, where), State: a.Flag + " is set on " + where, Command: transport.Command{
			Argv: append([]string{"timeout", "-k", "2", "30", "ceph", "--connect-timeout", "10"}, flagCommand(a.Flag, host, false)...), Mutates: true, Timeout: quickTimeout,
		}, Anywhere: true}
	}
	c.Apply = func(ctx context.Context, t module.Target) error {
		if err := tell(ctx, t, actor, flagCommand(a.Flag, host, wanted)...); err != nil {
			return err
		}
		return await(ctx, t, c.Summary, actor, quickTimeout, func(now *ceph.Cluster) string {
			if set(now.Map) != wanted {
				return fmt.Sprintf("ceph osd dump shows %s = %v", a.Flag, !wanted)
			}
			return ""
		})
	}
	return []module.Change{c}
}

func flagCommand(flag, host string, set bool) []string {
	verb := "unset"
	if set {
		verb = "set"
	}
	if host == "" {
		return []string{"osd", verb, flag}
	}
	return []string{"osd", verb + "-group", flag, host}
}

// bucket refuses a node that has no bucket in the CRUSH map: setting a flag on it would do nothing.
func (w *world) bucket(host, gate string) bool {
	if w.Map == nil || w.will.osds[host] > 0 {
		return true
	}
	if !slices.ContainsFunc(w.Map.OSDs, func(o ceph.OSD) bool { return o.Host == host }) {
		w.refuse(host, gate, "the CRUSH map has no OSDs on host "+host, "a host of the CRUSH map", "ceph osd tree",
			"omit the argument \"node\" to apply the flag to the whole cluster")
		return false
	}
	return true
}

package upgrade

import (
	"reflect"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// blockArgs holds the arguments of the task drain for each host of a rolling block. The arguments are expressions, so
// they may differ between hosts. The drains of a block are simulated and checked together, which needs all of them.
type blockArgs struct {
	byHost map[string]drainArgs
	// fallback stands in for a host whose arguments are not known yet.
	fallback drainArgs
}

func blockArgsOf(hosts []module.RollHost) blockArgs {
	b := blockArgs{byHost: map[string]drainArgs{}, fallback: drainArgs{Policy: "block", Containers: "block", BringHome: "never", Reserve: "2GiB"}}
	for _, h := range hosts {
		if a, ok := h.Args.(*drainArgs); ok && a != nil {
			b.byHost[h.Name], b.fallback = *a, *a
		}
	}
	return b
}

func (b blockArgs) forHost(host string) drainArgs {
	if a, ok := b.byHost[host]; ok {
		return a
	}
	return b.fallback
}

// settings returns the drain settings of each host, or nil if all hosts have the same arguments.
func (b blockArgs) settings(w *world, hosts []string) map[string]rolling.Settings {
	differs := func(host string) bool { return !reflect.DeepEqual(b.forHost(host), b.fallback) }
	if !slices.ContainsFunc(hosts, differs) {
		return nil
	}
	out := make(map[string]rolling.Settings, len(hosts))
	for _, host := range hosts {
		a := b.forHost(host)
		reserve, _ := reserveOf(a.Reserve) // validated
		out[host] = rolling.Settings{
			Policies: w.successors.dropUnconfirmedPolicies(a.policies()), Return: rolling.Return(a.BringHome),
			Reserve: reserve, Overcommit: a.Overcommit, Speeds: w.speeds(a),
		}
	}
	return out
}

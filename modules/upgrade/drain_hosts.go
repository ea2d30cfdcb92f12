package upgrade

import (
	"reflect"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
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

// sharedOverrides returns the entries that all of the hosts have in one list argument, such as "ignore". list selects
// that argument. Only shared entries can excuse a cluster-wide problem, which would stop any host that lacks the entry.
func (b blockArgs) sharedOverrides(hosts []string, list func(drainArgs) []string) []string {
	if len(hosts) == 0 {
		return list(b.fallback)
	}
	return slices.DeleteFunc(slices.Clone(list(b.forHost(hosts[0]))), func(name string) bool {
		return slices.ContainsFunc(hosts, func(host string) bool { return !slices.Contains(list(b.forHost(host)), name) })
	})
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

// gatePolicy returns a policy that accepts only the problems that all of the hosts accept.
func (b blockArgs) gatePolicy(t module.Target, hosts []string) checks.Policy {
	return gatePolicy(t,
		b.sharedOverrides(hosts, func(a drainArgs) []string { return a.Tolerate }),
		b.sharedOverrides(hosts, func(a drainArgs) []string { return a.Accept }),
		b.sharedOverrides(hosts, func(a drainArgs) []string { return a.Ignore }))
}

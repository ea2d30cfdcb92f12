// Package offline lets a run skip nodes that are switched off.
//
// Suppose that pve3 is off for a repair, and the user has accepted that problem. The engine cannot reach pve3, and asks
// the other nodes whether they see it as offline too (FindFunc, Finder). If they do, the run skips pve3. Modules learn of
// that through Skips, and the user through Skipped.
package offline

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// FindFunc returns those of a cluster's unreachable nodes that the quorate nodes see as offline. The controller passes
// one to the engine, for use in any runbook.
type FindFunc func(ctx context.Context, nodes, unreachable []string, connect func(context.Context, string) (transport.Conn, error)) []string

// Finder is implemented by the arguments of a module that examines every node of the cluster, such as drain. With such a
// task, the engine checks all nodes, and not only the hosts of the runbook's tasks.
type Finder interface {
	// FindOffline returns those of the unreachable nodes that the quorate nodes see as offline.
	FindOffline(ctx context.Context, t module.Target, unreachable []string) []string
}

// Skips reports whether the run skips a node.
func Skips(t module.Target, node string) bool { return slices.Contains(t.Rules().OfflineNodes(), node) }

// Without returns the nodes that the run does not skip.
func Without(t module.Target, nodes []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return Skips(t, node) })
}

// WhyExcluded says why the run does not work on a node. It completes "the node is".
func WhyExcluded(t module.Target, node string) string {
	if Skips(t, node) {
		return "offline"
	}
	return "excluded by --limit"
}

// HowToInclude is the fix for a change that needs a node on which the run does not work.
func HowToInclude(t module.Target, node string) string {
	if Skips(t, node) {
		return "power " + node + " on"
	}
	return "add the node to --limit"
}

// Skipped describes a skipped offline node in a plan or a summary.
type Skipped struct {
	Node    string `json:"node"`
	Problem string `json:"problem"`
	// Override says who has accepted the problem, and why.
	Override string `json:"override"`
}

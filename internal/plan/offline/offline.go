// Package offline is what the engine and modules share about a run that skips nodes which are switched off.
package offline

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// FindFunc returns those of a cluster's unreachable nodes that the quorate nodes see as offline.
type FindFunc func(ctx context.Context, nodes, unreachable []string, connect func(context.Context, string) (transport.Conn, error)) []string

// Finder is implemented by the arguments of a module that examines every node, whatever the hosts of its task are.
type Finder interface {
	// FindOffline returns those of the unreachable nodes that the quorate nodes see as offline.
	FindOffline(ctx context.Context, t module.Target, unreachable []string) []string
}

// Tolerating is implemented by arguments whose old override tolerate lets the run skip a node that is off.
type Tolerating interface{ ToleratedNodes() []string }

// Informed is a target that knows which nodes its run skips.
type Informed interface{ OfflineNodes() []string }

// Nodes lists the nodes that were off when the run was planned. The run skips them, even if they are switched on later.
func Nodes(t module.Target) []string {
	if informed, ok := t.(Informed); ok {
		return informed.OfflineNodes()
	}
	return nil
}

// Skips reports whether a node is among Nodes.
func Skips(t module.Target, node string) bool { return slices.Contains(Nodes(t), node) }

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

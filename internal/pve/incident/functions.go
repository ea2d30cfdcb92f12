package incident

import (
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// startsWithin is how long a function may fail because its daemon is still starting.
const startsWithin = 45 * time.Second

// failedFunctions are all functions of a node that were tried and have failed.
func (n node) failedFunctions() (all []candidate) {
	for _, name := range slices.Sorted(maps.Keys(n.tried.results)) {
		if failure := n.tried.results[name].Failure; failure != "" {
			all = append(all, candidate{Incident: n.failedFunction(function.Named(name), failure), node: &n})
		}
	}
	return all
}

func (n node) failedFunction(f function.Function, failure string) Incident {
	i := Incident{
		Kind: Function, Node: n.host, At: n.now, Seen: true, Function: f.Name, subject: f.Name,
		What: f.Title + " does not work: " + failure, Look: f.Look,
	}
	i.trouble = i.series()
	if id, isStorage := function.StorageID(f.Name); isStorage {
		i.Kind = Storage
		i = i.ofState(pve.StorageProblem(n.host, id), "", pve.Loss{Part: id})
	}
	for _, unit := range n.stoppedUnits(f.Name) {
		i.state.Causes = append(i.state.Causes, pve.UnitProblem(n.host, unit))
	}
	if since, again := n.tried.failingSince[f.Name]; again {
		i.At = since
		i.lasting = !function.ComesFromReports(f.Name) && n.now.Sub(since) >= startsWithin // a slow storage can delay reports for minutes
	}
	i.lasting = i.lasting || n.tried.results[f.Name].Permanent
	return i
}

func (n node) stoppedUnits(name string) []string {
	return lists.Filter(function.Named(name).Units, func(unit string) bool { return !n.units[unit].Running() })
}

// failedBefore reports whether a candidate is about a function that is not in the node's baseline.
func (s search) failedBefore(c candidate) bool {
	_, worked := s.mark.Nodes[c.Node].Works[c.Function]
	return c.Function != "" && (!worked || c.node.tried.baseline)
}

// stoppedInSoak reports whether a function's service was stopped after the run. The health check reports that.
func (s search) stoppedInSoak(c candidate) bool {
	return !s.run.Upgrading && len(c.node.stoppedUnits(c.Function)) > 0
}

// waitsForShare reports whether pvestatd is silent while a share hangs. The checks of storages report that.
func (s search) waitsForShare(c candidate) bool {
	return function.ComesFromReports(c.Function) && slices.ContainsFunc(s.Report.Findings, func(f pve.Finding) bool {
		return f.Node == c.node.host && f.Check == health.CheckShares
	})
}

// storageIsOff reports whether a storage was taken off the node, or is also inactive on all other nodes that had it.
func (s search) storageIsOff(c candidate) bool {
	id, isStorage := function.StorageID(c.Function)
	if !isStorage {
		return false
	}
	others := lists.Filter(s.nodes, func(other node) bool {
		_, had := s.mark.Nodes[other.host].Works[c.Function]
		return had && other.host != c.node.host && other.silent == ""
	})
	activeElsewhere := slices.ContainsFunc(others, func(other node) bool {
		return c.node.tried.reports.Result(other.hostname, c.Function, c.node.tried.reports.NewCode).Failure == ""
	})
	return !s.Report.Enables(c.node.hostname, id) || (len(others) > 0 && !activeElsewhere)
}

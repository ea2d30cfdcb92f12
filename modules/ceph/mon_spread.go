package ceph

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/modules/internal/resilience"
)

// chooseNodes selects up to count nodes for new daemons of a kind. An approved plan keeps its choice.
func (w *world) chooseNodes(t module.Target, kind string, crush *crushSettings, existing, candidates []string, count int) []string {
	approved := lists.Filter(candidates, func(node string) bool {
		return slices.ContainsFunc(t.Situation().Approved, func(c module.Change) bool { return c.ID == node+"/"+kind })
	})
	if len(approved) >= count {
		return approved[:count]
	}
	locations := resilience.LocationsOf(t, w.Map)
	locations.Place(crush.Locations())
	return spreadDaemons(locations, existing, candidates, count)
}

// hasMonitor includes a monitor that is planned, or that must be rebuilt.
func (w *world) hasMonitor(node string) bool {
	_, exists := w.monOn(node)
	return exists || w.will.mons[node] || w.hasLost(node, "mon")
}

// spreadDaemons repeatedly takes the first candidate whose location has the fewest daemons. Nodes without a location
// count as one further location, which loses a tie. The result has the order of the candidates.
func spreadDaemons(locations resilience.Locations, existing, candidates []string, count int) []string {
	taken := slices.Clone(existing)
	isTaken := func(node string) bool { return slices.Contains(taken, node) }
	crowding := func(node string) (rank []int) {
		for _, kind := range locations.Kinds() {
			buckets := locations[kind]
			neighbours := lists.Filter(taken, func(other string) bool { return buckets[other] == buckets[node] })
			unplaced := 0
			if buckets[node] == "" {
				unplaced = 1
			}
			rank = append(rank, len(neighbours), unplaced)
		}
		return rank
	}
	for range min(count, len(candidates)) {
		free := slices.DeleteFunc(slices.Clone(candidates), isTaken)
		taken = append(taken, slices.MinFunc(free, func(a, b string) int { return slices.Compare(crowding(a), crowding(b)) }))
	}
	return lists.Filter(candidates, isTaken)
}

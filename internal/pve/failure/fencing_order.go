package failure

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// mostOrderedNodes is the number of lost nodes up to which every order is tried. Three nodes have 13 orders, four have 75.
const mostOrderedNodes = 3

// fencingOrders lists orders in which the locks of lost nodes may expire. An order has the HA manager's round for each
// node, and nodes may share a round.
func fencingOrders(nodes int) [][]int {
	if nodes > mostOrderedNodes {
		ascending, descending := make([]int, nodes), make([]int, nodes)
		for i := range nodes {
			ascending[i] = i
			descending[i] = nodes - i
		}
		return [][]int{make([]int, nodes), ascending, descending}
	}
	orders := [][]int{nil}
	for range nodes {
		var longer [][]int
		for _, order := range orders {
			for round := range nodes {
				longer = append(longer, append(slices.Clone(order), round))
			}
		}
		orders = longer
	}
	return slices.DeleteFunc(orders, skipsRound)
}

func skipsRound(order []int) bool {
	return slices.ContainsFunc(order, func(round int) bool { return round > 0 && !slices.Contains(order, round-1) })
}

// severity ranks the result of one recovery: a safe restart, a restart at risk, no restart.
func severity(g Guest) int {
	switch {
	case g.staysDown():
		return 2
	case g.Cause != "":
		return 1
	}
	return 0
}

func (g Guest) staysDown() bool { return g.Target == "" && len(g.PossibleTargets) == 0 }

// mergeFates returns the worst fate that a guest has in any order, and names a target only if no other is possible.
// untried are the targets that further orders might have.
func mergeFates(fates []Guest, untried []string) Guest {
	worst := slices.MaxFunc(fates, func(a, b Guest) int { return severity(a) - severity(b) })
	if slices.ContainsFunc(fates, func(g Guest) bool { return severity(g) < severity(worst) }) {
		worst.Cause = FencingOrder
		worst.Why = "depending on which node is fenced first: " + worst.Why
	}
	targets := lists.AppendNew(slices.Clone(untried), lists.Map(fates, func(g Guest) string { return g.Target })...)
	if !worst.staysDown() && len(targets) > 1 {
		worst.Target = ""
		worst.PossibleTargets = slices.Sorted(slices.Values(targets))
	}
	return worst
}

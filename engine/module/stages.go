package module

import "slices"

// Stages orders pieces of work, such as the items of a for_each, by their changes. It returns their indexes: a piece is in a
// later stage than each piece with a Change.Milestone that it awaits. Pieces that await each other share the last stage.
func Stages(work [][]Change) (stages [][]int) {
	open := map[string]int{} // how many pieces without a stage reach each milestone
	left := make([]int, len(work))
	for i, changes := range work {
		left[i] = i
		for _, c := range changes {
			open[c.Milestone]++
		}
	}
	waits := func(i int) bool {
		isOpen := func(milestone string) bool { return open[milestone] > 0 }
		return slices.ContainsFunc(work[i], func(c Change) bool { return slices.ContainsFunc(c.Awaits, isOpen) })
	}
	for len(left) > 0 {
		ready := slices.DeleteFunc(slices.Clone(left), waits)
		if len(ready) == 0 {
			return append(stages, left)
		}
		left = slices.DeleteFunc(left, func(i int) bool { return !waits(i) })
		for _, i := range ready {
			for _, c := range work[i] {
				open[c.Milestone]--
			}
		}
		stages = append(stages, ready)
	}
	return stages
}

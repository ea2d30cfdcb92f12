// Package topic groups the built-in modules for "pxrun modules" and for the index of the manual.
package topic

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Steps is the title of the modules that are only inner steps of built-in runbooks. Lists of modules set them apart.
const Steps = string(traits.Steps)

// Topic is a heading with the names of its modules.
type Topic struct {
	Title   string
	Modules []string
}

// Group sorts modules into topics, the most used first, and leaves out the topics that stay empty.
func Group(modules []module.Module) []Topic {
	declared := traits.ByName(modules)
	rank := func(name string) int { return cmp.Or(declared[name].Rank, math.MaxInt) }
	byRank := func(a, b string) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b)) }
	names := map[traits.Topic][]string{}
	for _, name := range slices.SortedFunc(maps.Keys(declared), byRank) {
		topic := declared[name].Topic
		names[topic] = append(names[topic], name)
	}
	var all []Topic
	for _, topic := range traits.Topics {
		all = append(all, Topic{string(topic), names[topic]})
	}
	all = append(all, Topic{"Other modules", names[""]}) // a program may add some to pxrun's own
	return slices.DeleteFunc(all, func(t Topic) bool { return len(t.Modules) == 0 })
}

package report

import (
	"reflect"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// mergeGuests makes one refusal of those that differ only in their guest and its node. Its override covers all of them.
func mergeGuests(refusals []*module.Refusal) []*module.Refusal {
	var groups [][]*module.Refusal
	for _, r := range refusals {
		i := slices.IndexFunc(groups, func(g []*module.Refusal) bool {
			return r.Guest != "" && reflect.DeepEqual(withoutGuest(g[0]), withoutGuest(r))
		})
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], r)
	}
	merged := make([]*module.Refusal, len(groups))
	for i, group := range groups {
		if merged[i] = group[0]; len(group) == 1 {
			continue
		}
		var hosts, guests, names, fixes []string
		for _, r := range group {
			hosts, guests = lists.AppendNew(hosts, r.Host), append(guests, r.Guest)
			names = lists.AppendNew(names, r.Problem)
			fixes = lists.AppendNew(fixes, r.Fix)
		}
		one, common := *group[0], withoutGuest(group[0])
		one.Host = ""
		one.Problem = strings.Join(names, ", ")
		one.Saw = Count(len(guests), "guest") + " on " + hostList(hosts, 3) + ": " + strings.Join(guests, ", ") + eachOf(common.Saw)
		if one.Override == "" { // each guest needs its own fix
			one.Fix = strings.Join(fixes, "\n")
		}
		one.Override = forAllGuests(one.Override, group)
		one.Choices = lists.Map(one.Choices, func(c module.Choice) module.Choice {
			c.Text, c.Arguments = forAllGuests(c.Text, group), forAllGuests(c.Arguments, group)
			return c
		})
		merged[i] = &one
	}
	return merged
}

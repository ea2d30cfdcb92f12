package report

import (
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// guestMark stands for a guest's ID in a refusal.
const guestMark = "\x00"

// mergeGuests makes one refusal of those that differ only in their guest and its node. Its override covers all of them.
func mergeGuests(refusals []*module.Refusal) []*module.Refusal {
	var groups [][]*module.Refusal
	for _, r := range refusals {
		i := slices.IndexFunc(groups, func(g []*module.Refusal) bool { return r.Guest != "" && withoutGuest(g[0]) == withoutGuest(r) })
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
		var hosts, guests []string
		for _, r := range group {
			hosts, guests = appendNew(hosts, r.Host), append(guests, r.Guest)
		}
		one, common := *group[0], withoutGuest(group[0])
		one.Host = ""
		one.Saw = Count(len(guests), "guest") + " on " + hostList(hosts, 3) + ": " + strings.Join(guests, ", ") + eachOf(common.Saw)
		one.Override = forAllGuests(one.Override, group)
		if one.Choices != nil {
			one.Choices = new(slices.Clone(*one.Choices))
			for k, c := range *one.Choices {
				c.Text, c.Arguments = forAllGuests(c.Text, group), forAllGuests(c.Arguments, group)
				(*one.Choices)[k] = c
			}
		}
		merged[i] = &one
	}
	return merged
}

// forAllGuests extends the map entries for the first guest of a group to all of them.
func forAllGuests(text string, group []*module.Refusal) string {
	entry := regexp.MustCompile(`"` + regexp.QuoteMeta(refusedGuestID(group[0])) + `"( = "\w+")`)
	entries := make([]string, len(group))
	for i, r := range group {
		entries[i] = `"` + refusedGuestID(r) + `"$1`
	}
	return entry.ReplaceAllString(text, strings.Join(entries, ", "))
}

// withoutGuest is what a refusal would say of any guest.
func withoutGuest(r *module.Refusal) module.Refusal {
	if r.Guest == "" {
		return *r
	}
	mark := func(text string) string { return wordOf(refusedGuestID(r)).ReplaceAllString(text, guestMark) }
	return module.Refusal{
		Gate: r.Gate, Saw: strings.TrimPrefix(r.Saw, r.Guest), Want: r.Want, Look: mark(r.Look), Fix: mark(r.Fix), Override: mark(r.Override),
	}
}

func refusedGuestID(r *module.Refusal) string {
	_, rest, _ := strings.Cut(r.Guest, " ")
	id, _, _ := strings.Cut(rest, " ")
	return id
}

// eachOf turns ": it is a container" into ": each is a container".
func eachOf(saw string) string {
	if rest, ok := strings.CutPrefix(saw, ": it "); ok {
		return ": each " + rest
	}
	return saw
}

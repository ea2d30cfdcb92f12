package rolling

import (
	"encoding/json"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

// ByGuest makes one block of those of a guest that one override lifts together.
func ByGuest(blocks []Block) []Block {
	var groups [][]Block
	for _, b := range blocks {
		last := len(groups) - 1 // those of a guest follow each other
		if last >= 0 && b.goesWith(groups[last][0]) {
			groups[last] = append(groups[last], b)
		} else {
			groups = append(groups, []Block{b})
		}
	}
	return lists.Map(groups, merged)
}

func (b Block) goesWith(o Block) bool {
	sameGuest := b.Guest != "" && b.Guest == o.Guest && b.Node == o.Node && b.Gate == o.Gate
	sameStay := !b.stay.IsZero() && b.stay.String() == o.stay.String()
	return sameGuest && (sameStay || b.Override.String() == o.Override.String())
}

func merged(group []Block) Block {
	each := func(field func(Block) string) (texts []string) {
		texts = lists.AppendNew(texts, lists.Map(group, field)...)
		return lists.Without(texts, "")
	}
	one := group[0]
	one.Saw = strings.Join(each(func(b Block) string { return b.Saw }), "; ")
	one.Want = strings.Join(each(func(b Block) string { return b.Want }), "; ")
	one.Look = strings.Join(each(func(b Block) string { return b.Look }), "; ")
	one.Fix = strings.Join(each(func(b Block) string { return b.Fix }), "; ")
	if len(each(func(b Block) string { return b.Override.String() })) > 1 {
		one.Override = permit.Join(", or ", one.stay, ignoringAll(group))
	}
	if one.Gate == MemoryGate && !one.stay.IsZero() { // a remedy shows only the first override, which is overcommit
		one.Advice = one.stay.After(one.Fix + "; or let pxrun shut the guest down until its node is back, with ")
		one.Fix = one.Advice.String()
	}
	one.Override = one.overrides()
	return one
}

// ignoringAll is the zero value unless ignore_options lifts every block.
func ignoringAll(group []Block) permit.Permission {
	const attribute = "ignore_options"
	var words []string
	for _, b := range group {
		s, found := lists.Find(b.Override.Settings(), func(s permit.Setting) bool { return s.Attribute == attribute })
		var more []string
		if !found || json.Unmarshal([]byte(s.Value), &more) != nil {
			return permit.Permission{}
		}
		words = lists.AppendNew(words, more...)
	}
	return permit.List(attribute, words...)
}

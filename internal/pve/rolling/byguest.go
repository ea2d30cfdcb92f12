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
	joined := func(field func(Block) string) string {
		return strings.Join(lists.Without(lists.AppendNew([]string{}, lists.Map(group, field)...), ""), "; ")
	}
	one := group[0]
	one.Saw = joined(func(b Block) string { return b.Saw })
	one.Want = joined(func(b Block) string { return b.Want })
	one.Look = joined(func(b Block) string { return b.Look })
	one.Fix = joined(func(b Block) string { return b.Fix })
	if joined(func(b Block) string { return b.Override.String() }) != one.Override.String() {
		one.Override = permit.Join(", or ", one.stay, ignoringAll(group))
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

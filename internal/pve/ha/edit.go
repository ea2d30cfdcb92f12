package ha

import (
	"fmt"
	"slices"
	"strings"
)

// Clone is a copy whose resources, groups, rules and guests can be changed.
func (s *State) Clone() *State {
	c := *s
	c.Resources, c.Groups = slices.Clone(s.Resources), slices.Clone(s.Groups)
	c.Rules, c.Guests = slices.Clone(s.Rules), slices.Clone(s.Guests)
	return &c
}

// With is a copy in which an object has the fields of the API, or is removed for nil. kind is resources, groups or rules.
func (s *State) With(kind, id string, fields map[string]string) *State {
	c := s.Clone()
	section := func(header string) (text []byte) {
		if fields != nil {
			text = []byte(header + "\n")
		}
		for key, value := range fields {
			text = fmt.Appendf(text, "\t%s %s\n", key, strings.ReplaceAll(value, "\n", ","))
		}
		return text
	}
	switch kind {
	case "resources":
		for _, g := range c.Guests {
			if strings.HasSuffix(g.SID, ":"+id) { // the API also takes the bare number
				id = g.SID
			}
		}
		c.Resources = slices.DeleteFunc(c.Resources, func(r Resource) bool { return r.SID == id })
		c.Resources = append(c.Resources, ParseResources(section(strings.Replace(id, ":", ": ", 1)))...)
	case "groups":
		c.Groups = slices.DeleteFunc(c.Groups, func(g Group) bool { return g.Name == id })
		c.Groups = append(c.Groups, ParseGroups(section("group: "+id))...)
	case "rules":
		c.Rules = slices.DeleteFunc(c.Rules, func(r Rule) bool { return r.ID == id })
		c.Rules = append(c.Rules, ParseRules(section(fields["type"]+": "+id))...)
	}
	return c
}

// Stops reports whether the HA manager is told to keep the guest stopped.
func (r Resource) Stops() bool { return r.State == "stopped" || r.State == "disabled" }

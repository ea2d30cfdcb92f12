package inventory

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/input"
)

// Selection combines the items of a list of hosts and patterns. An item that only excludes, such as "!pve3", applies to the whole list.
type Selection struct {
	included []string
	includes bool       // there was an item that includes, even if it was empty
	allowed  [][]string // what each excluding item leaves
}

// Include adds hosts by name.
func (s *Selection) Include(names ...string) {
	s.included, s.includes = append(s.included, names...), true
}

// Add adds a pattern of Select.
func (s *Selection) Add(site *Site, pattern string) error {
	names, err := Select(site, pattern)
	if err != nil || slices.ContainsFunc(input.List(pattern), func(term string) bool { return term[0] != '!' }) {
		s.Include(names...)
		return err
	}
	s.allowed = append(s.allowed, names)
	return nil
}

// Hosts returns the selected hosts in the order of the items, each once.
func (s *Selection) Hosts() []string {
	candidates := s.included
	if !s.includes && len(s.allowed) > 0 {
		candidates = s.allowed[0]
	}
	passed := map[string]int{}
	for _, name := range slices.Concat(s.allowed...) {
		passed[name]++
	}
	var hosts []string
	for _, name := range candidates {
		if passed[name] == len(s.allowed) {
			hosts, passed[name] = append(hosts, name), -1
		}
	}
	return hosts
}

package inventory

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wildcard"
)

// Select returns the hosts that a pattern stands for, in the site's order. It is what --limit, exec and texts in a
// hosts attribute are read with. A pattern is a list of terms separated by commas:
//
//	pve1              the host of that name
//	pve*, pve[12]     the hosts whose names match
//	web, lab          the hosts of that group or cluster
//	group:web         the same, where a name could mean something else; also cluster: and host:
//	all               every host
//	kind:other        the hosts that are neither nodes nor guests
//	!pve3             without these; a pattern of nothing but exclusions starts from all hosts
//
// A term that stands for nobody is an error, also as an exclusion: it is a mistake in the spelling, and acting on the
// rest could act on too much.
func Select(site *Site, pattern string) ([]string, error) {
	if _, ok := site.Host(pattern); ok && pattern != "all" { // a list of n names must not cost n passes over the site
		return []string{pattern}, nil
	}
	var in, out map[string]bool
	terms := 0
	for _, term := range input.List(pattern) {
		terms++
		name, without := strings.CutPrefix(term, "!")
		found, err := site.term(strings.TrimSpace(name))
		if err != nil {
			return nil, err
		}
		set := &in
		if without {
			set = &out
		}
		if *set == nil {
			*set = map[string]bool{}
		}
		for _, h := range found {
			(*set)[h] = true
		}
	}
	if terms == 0 {
		return nil, fmt.Errorf("the pattern %q does not specify a host", pattern)
	}
	var names []string
	for _, h := range site.Hosts {
		if (in == nil || in[h.Name]) && !out[h.Name] {
			names = append(names, h.Name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("the pattern %q excludes all hosts", pattern)
	}
	return names, nil
}

// term returns the hosts of one term.
func (s *Site) term(term string) ([]string, error) {
	kind, name, _ := strings.Cut(term, ":")
	switch kind {
	case "kind":
		return s.otherHosts(name)
	case "host":
		if _, ok := s.Host(name); ok {
			return []string{name}, nil
		}
		return nil, nobody("host", name, s.hostNames())
	case "group":
		if g, ok := s.Group(name); ok {
			return g.Hosts, nil
		}
		return nil, nobody("group", name, s.groupNames())
	case "cluster":
		if c, ok := s.Cluster(name); ok {
			return c.Nodes, nil
		}
		return nil, nobody("cluster", name, s.clusterNames())
	}
	if term == "all" || term == "*" {
		return s.hostNames(), nil
	}
	if strings.ContainsAny(term, "*?[") {
		return s.glob(term)
	}
	if _, ok := s.Host(term); ok {
		return []string{term}, nil
	}
	if g, ok := s.Group(term); ok {
		return g.Hosts, nil
	}
	if c, ok := s.Cluster(term); ok {
		return c.Nodes, nil
	}
	return nil, nobody("host, group or cluster", term, slices.Concat(s.hostNames(), s.groupNames(), s.clusterNames()))
}

func (s *Site) otherHosts(kind string) ([]string, error) {
	if kind != "other" {
		return nil, nobody("kind of host", kind, []string{"other"})
	}
	others := lists.Filter(s.Hosts, Host.IsOther)
	if len(others) == 0 {
		return nil, errors.New(`the site has no hosts besides its nodes and guests; declare one with host "NAME" { address = "ADDRESS" }`)
	}
	return lists.Map(others, func(h Host) string { return h.Name }), nil
}

// IsOther reports whether a host is neither a node nor a guest.
func (h Host) IsOther() bool { return h.Cluster == "" && h.Guest == nil }

func (s *Site) glob(pattern string) ([]string, error) {
	var names []string
	for _, h := range s.Hosts {
		ok, err := wildcard.Match(pattern, h.Name)
		if err != nil {
			return nil, err
		}
		if ok {
			names = append(names, h.Name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("no host matches %q", pattern)
	}
	return names, nil
}

func nobody(kind, name string, known []string) error {
	hint := diag.DidYouMean(name, known)
	if hint == "" && len(known) > 0 && len(known) <= 12 {
		hint = " Available: " + strings.Join(known, ", ") + "."
	}
	if hint != "" {
		hint = "." + hint
	}
	return fmt.Errorf("there is no %s %q%s", kind, name, hint)
}

// Group returns the group of a name.
func (s *Site) Group(name string) (Group, bool) {
	return lists.Find(s.Groups, func(g Group) bool { return g.Name == name })
}

func (s *Site) hostNames() []string {
	return lists.Map(s.Hosts, func(h Host) string { return h.Name })
}

func (s *Site) groupNames() []string {
	return lists.Map(s.Groups, func(g Group) string { return g.Name })
}

func (s *Site) clusterNames() []string {
	return lists.Map(s.Clusters, func(c *Cluster) string { return c.Name })
}

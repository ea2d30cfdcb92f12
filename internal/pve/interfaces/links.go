package interfaces

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
)

// Link is an interface as the kernel has it.
type Link struct {
	Name     string   `json:"ifname"`
	Altnames []string `json:"altnames"`
	Master   string   `json:"master"`
	MTU      int      `json:"mtu"`
	State    string   `json:"operstate"`
	Info     struct {
		Kind string `json:"info_kind"`
		Data struct {
			Mode      any  `json:"mode"` // a bond's is a word
			Filtering *int `json:"vlan_filtering"`
		} `json:"info_data"`
	} `json:"linkinfo"`
	Addrs []Address `json:"addr_info"`
}

// Address is an address of a link.
type Address struct {
	Local   netip.Addr `json:"local"`
	Bits    int        `json:"prefixlen"`
	Dynamic bool       `json:"dynamic"`
}

// Prefix is the address with its length.
func (a Address) Prefix() netip.Prefix { return netip.PrefixFrom(a.Local, a.Bits) }

// Links are all links of a node.
type Links []Link

// ParseLinks reads the output of ip -d -j addr.
func ParseLinks(text []byte) (links Links, err error) {
	if err := json.Unmarshal(text, &links); err != nil {
		return nil, fmt.Errorf("ip -d -j addr: %w", err)
	}
	return links, nil
}

func (l Link) names() []string { return append([]string{l.Name}, l.Altnames...) }

// Carrier reports whether the link can carry traffic. Some drivers say UNKNOWN when it can.
func (l Link) Carrier() bool { return l.State == "UP" || l.State == "UNKNOWN" }

func (l Link) has(p netip.Prefix) bool {
	return slices.ContainsFunc(l.Addrs, func(a Address) bool { return a.Prefix() == p })
}

// Get finds a link by any of its names.
func (ls Links) Get(name string) (Link, bool) {
	i := slices.IndexFunc(ls, func(l Link) bool { return slices.Contains(l.names(), name) })
	if i < 0 {
		return Link{}, false
	}
	return ls[i], true
}

// own is the kernel's name of an interface.
func (ls Links) own(name string) string {
	l, _ := ls.Get(name)
	return cmp.Or(l.Name, name)
}

// Difference is a way in which an interface does not run as it is configured.
type Difference struct{ Name, Text string }

// Differences compares a configuration with what runs.
func (c Config) Differences(links Links) (all []Difference) {
	for _, i := range c.up() {
		for _, text := range i.differences(links) {
			all = append(all, Difference{i.Name, i.Name + " " + text})
		}
	}
	return all
}

func (i Interface) differences(links Links) (texts []string) {
	l, there := links.Get(i.Name)
	switch {
	case i.Kind == Other && (!there || i.Name == "lo"):
		return nil
	case !there:
		return []string{"does not exist"}
	}
	for _, p := range i.Addresses {
		if !l.has(p) {
			texts = append(texts, "lacks the address "+p.String())
		}
	}
	for _, port := range i.Ports {
		if p, _ := links.Get(port); p.Master != l.Name {
			texts = append(texts, "lacks the port "+port)
		}
	}
	if i.MTU != 0 && l.MTU != i.MTU {
		texts = append(texts, fmt.Sprintf("has MTU %d instead of %d", l.MTU, i.MTU))
	}
	if mode, ok := l.Info.Data.Mode.(string); ok && i.has("bond-mode") && mode != i.Options["bond-mode"] {
		texts = append(texts, fmt.Sprintf("has the mode %s instead of %s", mode, i.Options["bond-mode"]))
	}
	if on := l.Info.Data.Filtering; on != nil && *on == 0 && i.Options["bridge-vlan-aware"] == "yes" {
		texts = append(texts, "is not VLAN-aware")
	}
	return texts
}

package interfaces

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Link is an interface as the kernel has it.
type Link struct {
	Name     string   `json:"ifname"`
	Altnames []string `json:"altnames"`
	Master   string   `json:"master"`
	Parent   string   `json:"link"`
	MTU      int      `json:"mtu"`
	State    string   `json:"operstate"`
	Info     struct {
		Kind string  `json:"info_kind"`
		Data Details `json:"info_data"`
	} `json:"linkinfo"`
	Addrs []Address `json:"addr_info"`
	// VLANs are those that it carries as the port of a bridge, or that a bridge passes to the node.
	VLANs []VLANRange `json:"vlans"`
}

// Details are the settings of a bond, a bridge or a VLAN. A forecast has none.
type Details struct {
	Mode       any    `json:"mode"` // a bond's is a word
	Primary    string `json:"primary"`
	HashPolicy string `json:"xmit_hash_policy"`
	Filtering  *int   `json:"vlan_filtering"`
	ID         any    `json:"id"` // a VLAN's is a number
}

// VLANRange is one tag, or all from First to Last.
type VLANRange struct {
	First int      `json:"vlan"`
	Last  int      `json:"vlanEnd"`
	Flags []string `json:"flags"`
}

// Address is an address of a link.
type Address struct {
	Local   netip.Addr `json:"local"`
	Peer    netip.Addr `json:"address"` // of a point-to-point address; Bits are then the peer's
	Bits    int        `json:"prefixlen"`
	Dynamic bool       `json:"dynamic"`
}

// Prefix is the address with its length.
func (a Address) Prefix() netip.Prefix { return netip.PrefixFrom(a.Local, a.Bits) }

// Links are all links of a node.
type Links []Link

// LinksScript prints the links, and then the VLANs of the bridges' ports.
const LinksScript = "ip -d -j addr && bridge -j -compressvlans vlan show"

// ParseLinks reads the output of LinksScript.
func ParseLinks(text []byte) (links Links, err error) {
	var ports Links
	lists := json.NewDecoder(bytes.NewReader(text))
	if err := lists.Decode(&links); err != nil {
		return nil, fmt.Errorf("ip -d -j addr: %w", err)
	}
	if err := lists.Decode(&ports); err != nil {
		return nil, fmt.Errorf("bridge -j vlan: %w", err)
	}
	for at, l := range links {
		port, _ := ports.Get(l.Name)
		links[at].VLANs = port.VLANs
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
	return lists.Find(ls, func(l Link) bool { return slices.Contains(l.names(), name) })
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
		for _, text := range i.differences(c, links) {
			all = append(all, Difference{i.Name, i.Name + " " + text})
		}
	}
	return all
}

func (i Interface) differences(c Config, links Links) (texts []string) {
	l, there := links.Get(i.Name)
	switch {
	case i.Kind == Other && (!there || i.Name == "lo"):
		return nil
	case !there:
		return []string{"does not exist"}
	}
	for _, p := range i.Addresses {
		if !l.has(p) && !slices.ContainsFunc(l.Addrs, func(a Address) bool { return a.Local == p.Addr() && a.Peer.IsValid() }) {
			texts = append(texts, "is missing the address "+p.String())
		}
	}
	for _, port := range i.Ports {
		if p, _ := links.Get(port); p.Master != l.Name {
			texts = append(texts, "is missing the port "+port)
		} else if l.filters() {
			texts = append(texts, i.vlanDifferences(c.of(p), p)...)
		}
	}
	if i.MTU != 0 && l.MTU != i.MTU {
		texts = append(texts, fmt.Sprintf("has MTU %d instead of %d", l.MTU, i.MTU))
	}
	if tag, ok := l.Info.Data.ID.(float64); ok && i.Tag != 0 && (int(tag) != i.Tag || l.Parent != links.own(i.Parent)) {
		texts = append(texts, fmt.Sprintf("is the VLAN %d on %s instead of %d on %s (remove it first, or use a new name)",
			int(tag), l.Parent, i.Tag, i.Parent))
	}
	if i.cutOffByBridge(l, links) {
		texts = append(texts, fmt.Sprintf("gets no traffic from %s (run `%s`)", i.Parent, i.tagBridge()))
	}
	if on := l.Info.Data.Filtering; on != nil && *on == 0 && i.Options["bridge-vlan-aware"] == "yes" {
		texts = append(texts, "is not VLAN-aware")
	}
	return append(texts, i.bondDifferences(l, links)...)
}

// cutOffByBridge reports whether a VLAN runs on a VLAN-aware bridge that does not pass its tag to the node.
func (i Interface) cutOffByBridge(l Link, links Links) bool {
	bridge, _ := links.Get(i.Parent)
	runs := l.Info.Data.ID == float64(i.Tag) && l.Parent == bridge.Name
	return runs && bridge.filters() && rangeOf(bridge.VLANs, i.Tag) < 0
}

func (i Interface) tagBridge() string {
	return fmt.Sprintf("bridge vlan add dev %s vid %d self", shellescape.Quote(i.Parent), i.Tag)
}

// TagBridges are the commands with which VLAN-aware bridges pass the node's own VLANs to it. ifupdown2 does the same,
// but can miss a bridge that has become VLAN-aware in the same reload.
func (c Config) TagBridges() (commands []string) {
	for _, i := range c.up() {
		if i.Tag != 0 && c.describe(i.Parent).Options["bridge-vlan-aware"] == "yes" {
			commands = append(commands, i.tagBridge())
		}
	}
	return commands
}

func (l Link) filters() bool { return l.Info.Data.Filtering != nil && *l.Info.Data.Filtering != 0 }

// bondDifferences compares a bond's mode, and the settings that count in that mode.
func (i Interface) bondDifferences(l Link, links Links) []string {
	runs := l.Info.Data
	mode, known := runs.Mode.(string)
	primary, policy := i.Options["bond-primary"], i.Options["bond-xmit-hash-policy"]
	switch {
	case known && i.has("bond-mode") && mode != i.Options["bond-mode"]:
		return []string{fmt.Sprintf("has the mode %s instead of %s", mode, i.Options["bond-mode"])}
	case mode == "active-backup" && slices.Contains(i.Ports, primary) && runs.Primary != links.own(primary):
		return []string{fmt.Sprintf("has the primary %s instead of %s (a reload cannot add a primary to a running bond: "+
			"apply the task without \"primary\", run `ip link set %s type bond primary %[2]s`, then add \"primary\" again)",
			cmp.Or(runs.Primary, "none"), primary, l.Name)}
	case (mode == "802.3ad" || mode == "balance-xor") && policy != "" && runs.HashPolicy != policy:
		return []string{fmt.Sprintf("has the hash policy %s instead of %s (set it with `ip link set %s type bond xmit_hash_policy %[2]s`)",
			runs.HashPolicy, policy, l.Name)}
	}
	return nil
}

// vlanDifferences compares the VLANs of a bridge with those of a port, unless the port's stanza has its own. The untagged
// VLAN does not count: a port has it whether it is listed or not.
func (i Interface) vlanDifferences(stanza Interface, port Link) (texts []string) {
	if !i.has("bridge-vids") || i.has("bridge-port-vids") || stanza.has("bridge-vids", "bridge-trunk", "bridge-access") {
		return nil
	}
	var lacks, extra []int
	wanted := i.vids()
	for tag := 2; tag <= 4094; tag++ {
		at, want := rangeOf(port.VLANs, tag), rangeOf(wanted, tag) >= 0
		switch {
		case at < 0 && want:
			lacks = append(lacks, tag)
		case at >= 0 && !want && !slices.Contains(port.VLANs[at].Flags, "PVID"):
			extra = append(extra, tag)
		}
	}
	say := func(saw, verb string, tags []int) {
		if len(tags) > 0 {
			texts = append(texts, fmt.Sprintf("%s the VLANs %s on %s (run `bridge vlan %s dev %[3]s vid RANGE` for each range, "+
				"and apply with \"unapplied:%[5]s\" in allow)", saw, ranges(tags), port.Name, verb, i.Name))
		}
	}
	say("is missing", "add", lacks)
	say("still carries", "del", extra)
	return texts
}

// rangeOf is the index of the range that has a tag, or -1.
func rangeOf(list []VLANRange, tag int) int {
	return slices.IndexFunc(list, func(r VLANRange) bool { return r.First <= tag && tag <= max(r.First, r.Last) })
}

// ranges writes ascending tags as "10, 20-30".
func ranges(tags []int) string {
	var words []string
	for at, tag := range tags {
		switch {
		case at == 0 || tags[at-1] != tag-1:
			words = append(words, fmt.Sprint(tag))
		case at == len(tags)-1 || tags[at+1] != tag+1:
			words[len(words)-1] += fmt.Sprint("-", tag)
		}
	}
	return strings.Join(words, ", ")
}

// Shared pairs the addresses that two links of different nodes have in the same networks: one pair for each IP version.
func (l Link) Shared(other Link) (pairs [][2]netip.Addr) {
	for _, a := range l.Addrs {
		for _, b := range other.Addrs {
			known := slices.ContainsFunc(pairs, func(p [2]netip.Addr) bool { return p[0].Is4() == a.Local.Is4() })
			near := a.Prefix().Contains(b.Local) && b.Prefix().Contains(a.Local)
			if near && !known && a.Local.IsGlobalUnicast() && !l.has(b.Prefix()) && other.Carrier() {
				pairs = append(pairs, [2]netip.Addr{a.Local, b.Local})
			}
		}
	}
	return pairs
}

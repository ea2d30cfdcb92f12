package packages

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
)

// migrationPackages must not be older on the target of a live migration than on its source.
var migrationPackages = []string{"pve-manager", "qemu-server", "pve-qemu-kvm"}

// fetchedTogether is how far apart the lists of one refresh of all nodes may be dated. Such lists are fetched again only to avoid a refusal.
const fetchedTogether = time.Minute

// Node is a node whose packages are compared with those of others.
type Node struct {
	Name string
	State
}

// Lag is a package that an upgrade would leave older on one node than on another.
type Lag struct {
	Package, Node, Version, Leader, Newest string
	// Vital is set for what decides whether guests can migrate.
	Vital bool
	// OldLists is set if the node's package lists are older than the leader's, which may be the whole cause.
	OldLists bool
}

func (l Lag) String() string {
	return l.Package + " " + l.Version + " (" + l.Leader + ": " + l.Newest + ")"
}

// target is the version that an installed package has after the upgrade, and whether the upgrade brings it.
func (n Node) target(name string) (version string, pending bool) {
	if c, ok := n.Upgrade.Find(name); ok {
		return c.To, true
	}
	return n.Versions[name], false
}

// IsAheadOf reports whether the node has had an upgrade that another still lacks, and knows of no further one.
func (n Node) IsAheadOf(other Node) bool {
	if n.Unknown != "" || !n.Upgrade.Nothing() {
		return false
	}
	for name, version := range other.Versions {
		if other.Boot.Rejected.Has(name, n.Versions[name]) {
			continue
		}
		if own := n.Versions[name]; own != "" && own != version && isCore(name) && !slices.Contains(other.Held, name) && pve.CompareVersions(own, version) > 0 {
			return true
		}
	}
	return false
}

// isCore reports whether a package is one that all nodes get from Proxmox's repositories.
func isCore(name string) bool {
	return slices.Contains(nodePackages, name) || strings.HasPrefix(name, "proxmox-kernel-")
}

// Lags compares what the nodes would run after an upgrade with their present lists. Exempt and held packages are left out, and so
// is other software that differs with no upgrade pending: it may have been installed by hand. A rejected version is no measure.
func Lags(nodes []Node, exempt []string) []Lag {
	type lead struct {
		node    *Node
		version string
		pending bool
	}
	leads := map[string]lead{}
	for i, n := range nodes {
		for name := range n.Versions {
			version, pending := n.target(name)
			switch l, ok := leads[name]; {
			case n.Boot.Rejected.Has(name, version):
			case !ok || version != l.version && pve.CompareVersions(version, l.version) > 0:
				leads[name] = lead{&nodes[i], version, pending}
			case version == l.version:
				if n.ListAge < l.node.ListAge {
					l.node = &nodes[i]
				}
				leads[name] = lead{l.node, version, l.pending || pending}
			}
		}
	}
	var out []Lag
	for _, n := range nodes {
		for _, name := range slices.Sorted(maps.Keys(n.Versions)) {
			l := leads[name]
			version, _ := n.target(name)
			if version == l.version || slices.Contains(exempt, name) || slices.Contains(n.Held, name) {
				continue
			}
			mayNeedRejected := slices.Contains(n.Upgrade.KeptBack, name) && len(n.LeftOut()) > 0
			if mayNeedRejected || n.Boot.Rejected.Has(name, version) || n.Boot.Rejected.Has(name, l.version) {
				continue
			}
			if isCore(name) || l.pending {
				vital, older := slices.Contains(migrationPackages, name), n.ListAge-l.node.ListAge
				out = append(out, Lag{name, n.Name, version, l.node.Name, l.version, vital, older > fetchedTogether || vital && older > 0})
			}
		}
	}
	return out
}

// Differences are the packages that the nodes would have in several versions after their upgrades, each with a text that says
// which node has which. Packages that are held, or in hold, stay as they are.
func Differences(nodes []Node, hold []string) map[string]string {
	hosts := map[string]map[string][]string{} // by package and version
	for _, n := range nodes {
		for name, version := range n.Pins(hold) {
			if hosts[name] == nil {
				hosts[name] = map[string][]string{}
			}
			hosts[name][version] = append(hosts[name][version], n.Name)
		}
	}
	differ := map[string]string{}
	for name, byVersion := range hosts {
		if len(byVersion) < 2 {
			continue
		}
		parts := lists.Map(slices.SortedFunc(maps.Keys(byVersion), pve.CompareVersions), func(version string) string {
			return version + " on " + strings.Join(byVersion[version], ", ")
		})
		differ[name] = strings.Join(parts, "; ")
	}
	return differ
}

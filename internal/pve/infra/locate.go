package infra

import (
	_ "embed"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

//go:embed locate.sh
var locateScript string

// Probe asks a node where its servers are. It sends no packet but those that resolve their names.
var Probe = transport.Command{
	Script: "# locate the servers of the node\ntimeout -s KILL 10 sh -c " +
		shellescape.Quote("connection=$SSH_CONNECTION\n[ -n \"$connection\" ] || connection=$("+sshd.ShowConnection+")\n") +
		shellescape.Quote(locateScript) + shellescape.Quote(disksScript), // joining them first would cost a copy at every start
	Timeout: 30 * time.Second,
}

// The kinds of locations that are not roles.
const (
	serverKind = "server" // a host of storage.cfg
	mountKind  = "mount"  // the server of a mounted share; the location's host is the mount point
	targetKind = "target" // an iSCSI or NVMe target; the location's host is a path that depends on its disks
	manualKind = "manual" // like targetKind, for the targets that the node's boot does not log in to
	ownKind    = "own"    // an address of the node itself

	// monitorKind is a monitor of an external Ceph cluster. It makes only a guest a server, because Ceph's own checks
	// cover the monitors on nodes.
	monitorKind = "monitor"

	// osdKind is a host of OSDs, which also makes only a guest a server. See osds.go.
	osdKind = "osd"
)

// Location is where a node finds a server, or the router on the way to it.
type Location struct {
	// node is the node that was asked.
	node string
	// kind is a Role, or one of the kinds above.
	kind, host string
	address    netip.Addr
	// mac and device are those of the neighbour table, if the address has answered.
	mac, device string
	// routed says that the address is that of the router.
	routed bool
}

// Parse reads a node's answer to Probe.
func Parse(node string, r transport.Result) (all []Location, err error) {
	disks := remoteDisks{}
	for line := range strings.Lines(string(r.Stdout)) {
		words := strings.Fields(line)
		if len(words) < 3 || disks.addLine(words) {
			continue
		}
		address, _ := netip.ParseAddr(words[2]) // a name that does not resolve has none
		all = append(all, Location{
			kind: words[0], host: words[1], address: address.WithZone("").Unmap(),
			mac: wordAfter(words[3:], "lladdr"), device: wordAfter(words[3:], "dev"),
			node: node, routed: words[len(words)-1] == "routed",
		})
	}
	for _, path := range disks[manualKind] {
		all = append(all, Location{node: node, kind: manualKind, host: path})
	}
	err = forms.Locations(string(r.Stdout))
	if err == nil && r.Exit != 0 {
		err = fmt.Errorf("cannot locate the servers that the node depends on: exit %d", r.Exit)
	}
	return disks.expandTargets(all), err
}

func (l Location) isStorageServer() bool {
	return slices.Contains([]string{serverKind, mountKind, targetKind}, l.kind) && !l.routed
}

func wordAfter(words []string, key string) string {
	if i := slices.Index(words, key); i >= 0 && i+1 < len(words) {
		return words[i+1]
	}
	return ""
}

// guests are those that the location leads to. The MAC address decides, since clones share a configured address.
func (l Location) guests(site *guest.Site) []guest.Guest {
	withCard := func(match func(guest.Card) bool) []guest.Guest {
		return lists.Filter(site.Guests, func(g guest.Guest) bool { return slices.ContainsFunc(g.Cards, match) })
	}
	found := withCard(func(c guest.Card) bool { return l.mac != "" && c.MAC == l.mac })
	if len(found) == 0 {
		found = withCard(l.isConfiguredOn)
	}
	if !l.address.IsValid() {
		found = lists.Filter(site.Guests, func(g guest.Guest) bool { return firstLabel(g.Name) == firstLabel(l.host) })
	}
	return lists.Filter(found, func(g guest.Guest) bool { return mayRun(site, g) })
}

// isConfiguredOn ignores a card on another bridge than the one on which the address has answered.
func (l Location) isConfiguredOn(c guest.Card) bool {
	elsewhere := l.mac != "" && firstLabel(l.device) != firstLabel(c.Bridge)
	return !elsewhere && slices.Contains(c.Addresses, l.address)
}

func firstLabel(name string) string {
	label, _, _ := strings.Cut(name, ".")
	return strings.ToLower(label)
}

func mayRun(site *guest.Site, g guest.Guest) bool {
	runs, known := site.Runs(g)
	return !g.Template && (runs || !known)
}

func (l Location) rolesOfGuest(site *guest.Site, g guest.Guest) []Role {
	if l.kind == osdKind {
		return l.osdRoles(site, g)
	}
	return l.roles(site)
}

func (l Location) roles(site *guest.Site) (roles []Role) {
	if role := Role(l.kind); slices.Contains([]Role{QDevice, Gateway, DNS, NetworkAccess}, role) {
		return []Role{role}
	}
	if l.kind == targetKind {
		return diskRoles(site, Mount{Node: l.node, Path: l.host})
	}
	if l.kind == mountKind {
		m := Mount{Node: l.node, Path: config.UnescapeMount(l.host)}
		if s, found := lists.Find(site.Storages, func(s config.Section) bool { return storage.OwnMount(s) == m.Path }); found {
			return []Role{storagePrefix + Role(s.ID)}
		}
		return []Role{m.role()}
	}
	for _, s := range site.Storages {
		if l.isNamedBy(s) {
			roles = append(roles, storagePrefix+Role(s.ID))
		}
	}
	return roles
}

// isNamedBy reports whether the settings of a storage have the location's host.
func (l Location) isNamedBy(s config.Section) bool {
	if l.kind == monitorKind {
		return slices.Contains(s.List("monhost"), l.host)
	}
	return s.Values["server"] == l.host || s.Values["portal"] == l.host
}

// FirstHops returns, for the QDevice, the gateway and each storage, the addresses to which the nodes send its packets: those of the
// servers, or of the routers on the way. A name that does not resolve has the zero address.
func FirstHops(site *guest.Site, locations []Location) map[Role][]netip.Addr {
	hops := map[Role][]netip.Addr{}
	for _, l := range locations {
		isRouter := func(r Location) bool { return r.routed && r.node == l.node && r.kind == l.kind && r.host == l.host }
		wanted := slices.Contains([]string{string(QDevice), string(Gateway), serverKind, mountKind, targetKind, monitorKind}, l.kind)
		if !wanted || !l.routed && slices.ContainsFunc(locations, isRouter) {
			continue
		}
		for _, role := range l.roles(site) {
			hops[role] = lists.AppendNew(hops[role], l.address)
		}
	}
	return hops
}

// Find returns the running guests at the locations. byName says that pxrun reaches the nodes by their host names.
func Find(site *guest.Site, locations []Location, byName bool) Roles {
	found := Roles{}
	var resolvers []netip.Addr
	guestsAt := map[Location][]guest.Guest{} // most nodes give the same answers
	owners := ownersOf(locations)
	for _, l := range locations {
		if l.kind == osdKind && len(owners[l.address]) > 0 { // a guest may have a node's address in a separate network
			continue
		}
		place := l
		place.node = ""
		if _, known := guestsAt[place]; !known && l.kind != ownKind {
			guestsAt[place] = l.guests(site)
		}
		for _, g := range guestsAt[place] {
			found.Add(g.ID, l.rolesOfGuest(site, g)...)
		}
		if Role(l.kind) == DNS {
			resolvers = lists.AppendNew(resolvers, l.address)
		}
	}
	for id, roles := range found {
		if byName && len(resolvers) == 1 && slices.Contains(roles, DNS) {
			found.Add(id, SoleDNS)
		}
	}
	return found
}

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
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

//go:embed locate.sh
var locateScript string

// Probe asks a node where its servers are. It sends no packet but those that resolve their names.
var Probe = transport.Command{
	Script:  "# locate the servers of the node\ntimeout -s KILL 10 sh -c " + shellescape.Quote(locateScript),
	Timeout: 30 * time.Second,
}

// Location is where a node finds a server, or the router on the way to it.
type Location struct {
	// kind is a Role, or "server" for a host of storage.cfg.
	kind, host string
	address    netip.Addr
	// mac and device are those of the neighbour table, if the address has answered.
	mac, device string
}

// Parse reads the answer to Probe.
func Parse(r transport.Result) (all []Location, err error) {
	for line := range strings.Lines(string(r.Stdout)) {
		words := strings.Fields(line)
		if len(words) < 3 {
			continue
		}
		address, _ := netip.ParseAddr(words[2]) // a name that does not resolve has none
		all = append(all, Location{
			kind: words[0], host: words[1], address: address.WithZone("").Unmap(),
			mac: wordAfter(words[3:], "lladdr"), device: wordAfter(words[3:], "dev"),
		})
	}
	if r.Exit != 0 {
		err = fmt.Errorf("cannot locate the servers that the node depends on: exit %d", r.Exit)
	}
	return all, err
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

func (l Location) roles(storages []config.Section) (roles []Role) {
	if role := Role(l.kind); slices.Contains([]Role{QDevice, Gateway, DNS, Access}, role) {
		return []Role{role}
	}
	for _, s := range storages {
		if s.Values["server"] == l.host || s.Values["portal"] == l.host {
			roles = append(roles, storagePrefix+Role(s.ID))
		}
	}
	return roles
}

// Find returns the running guests at the locations. byName says that pxrun reaches the nodes by their host names.
func Find(site *guest.Site, locations []Location, byName bool) Roles {
	found := Roles{}
	var resolvers []netip.Addr
	for _, l := range lists.AppendNew([]Location{}, locations...) {
		for _, g := range l.guests(site) {
			found.Add(g.ID, l.roles(site.Storages)...)
		}
		if Role(l.kind) == DNS {
			resolvers = lists.AppendNew(resolvers, l.address)
		}
	}
	for id, roles := range found {
		if byName && len(resolvers) == 1 && slices.Contains(roles, DNS) {
			found.Add(id, Names)
		}
	}
	return found
}

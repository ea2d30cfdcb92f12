package guest

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// Card is a network device of a guest.
type Card struct {
	// MAC is in lower case.
	MAC, Bridge string
	// Addresses are the static ones of a container, or those that cloud-init gives a VM.
	Addresses []netip.Addr
	// Tagged says that the card has a VLAN tag or trunks.
	Tagged bool

	option    string
	unplugged bool
	filtered  bool // by the firewall
}

// cloudAddressKeys are the options of cloud-init that cardsOf reads.
const cloudAddressKeys = "ipconfig[0-9]+"

func cardsOf(values map[string]string) (cards []Card) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if !netKey.MatchString(key) {
			continue
		}
		parts := config.ParseProperties(values[key]+","+values["ipconfig"+strings.TrimPrefix(key, "net")], "model")
		card := Card{Bridge: parts["bridge"], option: key, unplugged: parts["link_down"] == "1", filtered: config.Bool(parts["firewall"])}
		card.Tagged = parts["tag"]+parts["trunks"] != ""
		for _, value := range parts { // a VM has it under the name of its model
			if mac, err := net.ParseMAC(value); err == nil && len(mac) == 6 {
				card.MAC = mac.String()
			}
		}
		for _, version := range []string{"ip", "ip6"} {
			if prefix, err := netip.ParsePrefix(parts[version]); err == nil {
				card.Addresses = append(card.Addresses, prefix.Addr())
			}
		}
		cards = append(cards, card)
	}
	return cards
}

// carriesConnections is the qemu-server from which the migration of tracked connections works. 9.0.10 brought it, and
// its faults could crash a VM until 9.0.25, and reach another VM's helper until this version (its changelog).
const carriesConnections = "9.1.2"

// CarriesConnections reports whether a live migration should take the firewall's tracked connections along.
// Otherwise the target's firewall may drop them.
func (s *Site) CarriesConnections(g Guest, to string) bool {
	supports := func(n *Node) bool { return n != nil && n.Server != "" && !before(n.Server, carriesConnections) }
	return slices.ContainsFunc(g.Cards, func(c Card) bool { return c.filtered }) && supports(s.Nodes[g.Node]) && supports(s.Nodes[to])
}

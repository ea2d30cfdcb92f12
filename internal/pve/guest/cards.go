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
}

// cloudAddressKeys are the options of cloud-init that cardsOf reads.
const cloudAddressKeys = "ipconfig[0-9]+"

func cardsOf(values map[string]string) (cards []Card) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if !netKey.MatchString(key) {
			continue
		}
		parts := config.ParseProperties(values[key]+","+values["ipconfig"+strings.TrimPrefix(key, "net")], "model")
		card := Card{Bridge: parts["bridge"], option: key, unplugged: parts["link_down"] == "1"}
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

package guestconf

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Identity tells a guest from others that have had its ID. A restore and a migration keep the UUID and the MAC
// addresses; a clone gets new ones.
type Identity struct {
	Kind       guest.Kind
	ID         int
	Name, UUID string
	MACs       []string
}

// Identity is that of the guest with this config.
func (c Config) Identity(id int) Identity {
	_, macs := c.Addresses()
	uuid := config.ParseProperties(c.Next["smbios1"], "")["uuid"]
	return Identity{Kind: c.Kind, ID: id, Name: c.Name(), UUID: strings.ToLower(uuid), MACs: macs}
}

// Same reports whether both are one guest, or copies of one. ID and name decide only where nothing else can.
func (a Identity) Same(b Identity) bool {
	bothHaveUUIDs := a.UUID != "" && b.UUID != ""
	bothHaveMACs := len(a.MACs) > 0 && len(b.MACs) > 0
	switch {
	case a.Kind != b.Kind:
		return false
	case a.HasMAC(b.MACs):
		return true
	case bothHaveUUIDs:
		return a.UUID == b.UUID
	}
	return !bothHaveMACs && a.ID == b.ID && strings.EqualFold(a.Name, b.Name)
}

// HasMAC reports whether the guest has one of some addresses.
func (a Identity) HasMAC(macs []string) bool {
	return slices.ContainsFunc(macs, func(mac string) bool { return slices.Contains(a.MACs, strings.ToLower(mac)) })
}

func (a Identity) String() string { return guest.Guest{Kind: a.Kind, ID: a.ID, Name: a.Name}.String() }

// MACs are the declared MAC addresses.
func (w Want) MACs() (macs []string) {
	for _, one := range w.wishes {
		if mac := one.props["macaddr"]; mac != "" {
			macs = append(macs, mac)
		}
	}
	return macs
}

// Endpoint is a MAC address or a static IP address in one network.
type Endpoint struct{ Address, Bridge, VLAN string }

// Endpoints are those of the guest's connected interfaces.
func (c Config) Endpoints() (all []Endpoint) {
	for _, key := range sorted(c.Next) {
		if family(key) != "net" {
			continue
		}
		nic := formatOf(c.Kind, key).parse(c.Next[key])
		if nic["bridge"] == "" || config.Bool(nic["link_down"]) {
			continue
		}
		cloudInit := config.ParseProperties(c.Next[ipconfigOf(key)], "")
		for _, text := range []string{nic["ip"], nic["ip6"], cloudInit["ip"], cloudInit["ip6"]} {
			if prefix, err := netip.ParsePrefix(text); err == nil {
				all = append(all, Endpoint{prefix.Addr().String(), nic["bridge"], nic["tag"]})
			}
		}
		if mac := nic["macaddr"]; mac != "" {
			all = append(all, Endpoint{strings.ToLower(mac), nic["bridge"], nic["tag"]})
		}
	}
	return all
}

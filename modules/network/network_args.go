package network

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

type networkArgs struct {
	NICs    []nicBlock    `hcl:"interface,block" doc:"A physical NIC."`
	Bonds   []bondBlock   `hcl:"bond,block" doc:"A Linux bond."`
	Bridges []bridgeBlock `hcl:"bridge,block" doc:"A Linux bridge."`
	VLANs   []vlanBlock   `hcl:"vlan,block" doc:"A VLAN interface."`
	Within  time.Duration `hcl:"revert_after,optional" default:"60s" min:"20s" max:"2m" doc:"Time until an unconfirmed change is reverted."`
	Allow   []string      `hcl:"allow,optional" doc:"Refusals to override, as the message names them." example:"[\"gateway:198.51.100.1\"]"`
}

// BridgePorts tells a recovery the declared ports of each bridge.
func (a *networkArgs) BridgePorts() map[string][]string {
	ports := map[string][]string{}
	for _, b := range a.Bridges {
		if b.Ports != nil {
			ports[b.Name] = *b.Ports
		}
	}
	return ports
}

// Traits implements traits.Declarer.
func (*networkArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Network,
		Rank:          1,
		Effects:       forecast.Rewires,
		Makes:         traits.Ref{In: `.*\.(name|address)`},
		AlsoMakes:     []traits.Ref{{Thing: traits.Bridge, In: `bridge\.name`}},
		Part:          traits.BeforeRestore,
		MakesNetwork:  true,
		Import:        traits.Import{Runbook: "networks"},
		NotInSnapshot: true,
	}
}

// Block is what every kind of interface has.
type Block struct {
	Name     string                     `hcl:"name,label" doc:"The interface name."`
	Ensure   string                     `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the interface should exist in /etc/network/interfaces."`
	Address  *string                    `hcl:"address,optional" doc:"IPv4 address/prefix. \"\" removes all IPv4 addresses and the gateway." example:"\"192.0.2.11/24\""`
	Gateway  *string                    `hcl:"gateway,optional" doc:"The IPv4 default gateway; \"\" removes it."`
	Address6 *string                    `hcl:"address6,optional" doc:"IPv6 address/prefix. \"\" removes all IPv6 addresses and the gateway."`
	Gateway6 *string                    `hcl:"gateway6,optional" doc:"The IPv6 default gateway; \"\" removes it."`
	MTU      int                        `hcl:"mtu,optional" min:"1280" max:"65520" doc:"The MTU."`
	Comment  *string                    `hcl:"comment,optional" doc:"A one-line comment, which the web interface shows."`
	Options  map[string]config.Repeated `hcl:"options,optional" doc:"Other ifupdown2 options. An empty value removes one." example:"{ bridge-ageing = 150 }"`
}

type nicBlock struct{ Block }

type bondBlock struct {
	Block
	Members    []string `hcl:"members,optional" pve:"slaves" doc:"Its NICs. Required." example:"[\"eno1\", \"eno2\"]"`
	Mode       string   `hcl:"mode,optional" oneof:"lacp active-backup 802.3ad balance-rr balance-xor broadcast balance-tlb balance-alb" doc:"The bond mode (required); lacp means 802.3ad."`
	HashPolicy string   `hcl:"hash_policy,optional" oneof:"layer2 layer2+3 layer3+4" doc:"How traffic is spread over members."`
	Primary    string   `hcl:"primary,optional" doc:"The preferred member of an active-backup bond."`
}

type bridgeBlock struct {
	Block
	Ports     *[]string `hcl:"ports,optional" pve:"bridge_ports" doc:"Attached NICs, bonds or VLANs." example:"[\"bond0\"]"`
	VLANAware *bool     `hcl:"vlan_aware,optional" doc:"Whether the bridge filters by VLAN tags."`
	VLANs     []string  `hcl:"vlans,optional" pve:"bridge_vids" doc:"Tags and ranges to carry (default at creation: 2-4094)." example:"[\"10\", \"20-30\"]"`
}

type vlanBlock struct {
	Block
	Parent string `hcl:"parent,optional" doc:"Parent interface (default: from the name)."`
	Tag    int    `hcl:"tag,optional" min:"1" max:"4094" doc:"VLAN tag (default: from the name)."`
}

// argumentOf names the argument that sets an option.
var argumentOf = map[string]string{
	"address": "address", "netmask": "address", "gateway": "gateway", "mtu": "mtu",
	"bridge-ports": "ports", "bridge-vlan-aware": "vlan_aware", "bridge-vids": "vlans",
	"bond-slaves": "members", "slaves": "members", "bond-mode": "mode", "bond-xmit-hash-policy": "hash_policy",
	"bond-primary": "primary", "vlan-raw-device": "parent", "vlan-id": "tag",
}

func (b Block) declare(kind interfaces.Kind) (interfaces.Declared, error) {
	d := interfaces.Declared{
		Name: b.Name, Kind: kind, Absent: b.Ensure == "absent", MTU: b.MTU, Options: map[string]string{},
	}
	if b.Comment != nil {
		d.Comment = new(strings.TrimSpace(*b.Comment))
	}
	for _, key := range slices.Sorted(maps.Keys(b.Options)) {
		if arg := argumentOf[strings.ReplaceAll(key, "_", "-")]; arg != "" {
			return d, schema.At("options", fmt.Errorf("%s must be set with the argument %s", key, arg))
		}
		d.Options[key] = string(b.Options[key])
	}
	var err4, err6 error
	d.V4, err4 = family("", b.Address, b.Gateway)
	d.V6, err6 = family("6", b.Address6, b.Gateway6)
	return d, cmp.Or(err4, err6)
}

func family(suffix string, address, gateway *string) (f interfaces.Family, err error) {
	version, example := "IPv4", "192.0.2.11/24"
	if suffix != "" {
		version, example = "IPv6", "2001:db8::11/64"
	}
	fits := func(a netip.Addr) bool {
		return a.Is4() == (suffix == "") && !a.Is4In6() && a.Zone() == "" && (a.IsGlobalUnicast() || a.IsLinkLocalUnicast())
	}
	if address != nil {
		p, _ := netip.ParsePrefix(*address) // the zero value does not fit
		if f.Address = &p; *address != "" && !fits(p.Addr()) {
			return f, schema.At("address"+suffix,
				fmt.Errorf("%q is not an %s address with a prefix length, such as %s", *address, version, example))
		}
	}
	if gateway != nil {
		a, _ := netip.ParseAddr(*gateway) // as above
		if f.Gateway = &a; *gateway != "" && !fits(a) {
			return f, schema.At("gateway"+suffix, fmt.Errorf("%q is not an %s host address", *gateway, version))
		}
	}
	return f, nil
}

func (b nicBlock) declared() (interfaces.Declared, error) { return b.declare(interfaces.NIC) }

func (b bondBlock) declared() (interfaces.Declared, error) {
	d, err := b.declare(interfaces.Bond)
	if err != nil || d.Absent {
		return d, err
	}
	if len(b.Members) == 0 || b.Mode == "" {
		return d, errors.New("a bond needs members and a mode")
	}
	d.Ports, d.Options["bond-mode"] = &b.Members, strings.Replace(b.Mode, "lacp", "802.3ad", 1)
	for key, value := range map[string]string{"bond-xmit-hash-policy": b.HashPolicy, "bond-primary": b.Primary} {
		if value != "" {
			d.Options[key] = value
		}
	}
	if b.Primary == "" && b.Mode != "active-backup" {
		d.Options["bond-primary"] = ""
	}
	return d, nil
}

func (b bridgeBlock) declared() (interfaces.Declared, error) {
	d, err := b.declare(interfaces.Bridge)
	d.Ports = b.Ports
	aware := b.VLANAware != nil && *b.VLANAware
	switch {
	case aware:
		d.Options["bridge-vlan-aware"] = "yes"
	case len(b.VLANs) > 0:
		return d, schema.At("vlans", errors.New("needs vlan_aware = true"))
	case b.VLANAware != nil: // Proxmox VE reads any value as yes
		d.Options["bridge-vlan-aware"], d.Options["bridge-vids"] = "", ""
	}
	if wrong, ok := lists.Find(b.VLANs, func(v string) bool { return !isTagRange(v) }); ok {
		return d, schema.At("vlans", fmt.Errorf("%q is not a tag from 1 to 4094, or a range such as 20-30", wrong))
	}
	if len(b.VLANs) > 0 {
		d.Options["bridge-vids"] = strings.Join(b.VLANs, " ")
	}
	return d, err
}

func isTagRange(text string) bool {
	var from, to int
	_, _ = fmt.Sscanf(text, "%d-%d", &from, &to) // the comparison decides
	return from >= 1 && max(from, to) <= 4094 && (text == fmt.Sprint(from) || from < to && text == fmt.Sprintf("%d-%d", from, to))
}

func (b vlanBlock) declared() (interfaces.Declared, error) {
	d, err := b.declare(interfaces.VLAN)
	d.Parent, d.Tag = b.Parent, b.Tag
	return d, err
}

type declarer interface {
	declared() (interfaces.Declared, error)
}

func validate(b declarer) error {
	d, err := b.declared()
	return cmp.Or(err, d.Validate())
}

// Validate checks the block by itself.
func (b *nicBlock) Validate() error { return validate(b) }

// Validate checks the block by itself.
func (b *bondBlock) Validate() error { return validate(b) }

// Validate checks the block by itself.
func (b *bridgeBlock) Validate() error { return validate(b) }

// Validate checks the block by itself.
func (b *vlanBlock) Validate() error { return validate(b) }

func declaredBy[B declarer](blocks []B) (all []interfaces.Declared) {
	for _, b := range blocks {
		d, _ := b.declared() // it has been validated
		all = append(all, d)
	}
	return all
}

// Declared lists the interfaces in the order in which Proxmox VE writes them. A lab uses it too.
func (a *networkArgs) Declared() []interfaces.Declared {
	return slices.Concat(declaredBy(a.NICs), declaredBy(a.Bonds), declaredBy(a.Bridges), declaredBy(a.VLANs))
}

// Validate refuses a name that two blocks have.
func (a *networkArgs) Validate() error {
	seen := map[string]bool{}
	for _, d := range a.Declared() {
		if seen[d.Name] {
			return fmt.Errorf("%s is declared twice", d.Name)
		}
		seen[d.Name] = true
	}
	if len(seen) == 0 {
		return errors.New("the task declares nothing: add an \"interface\", \"bond\", \"bridge\" or \"vlan\" block")
	}
	return nil
}

func (b Block) block() Block { return b }

// sameSetting reports whether two values of an argument mean the same to ifupdown2.
func sameSetting(argument, a, b string) bool {
	option := map[string]string{"vlans": "bridge-vids", "mode": "bond-mode", "hash_policy": "bond-xmit-hash-policy"}[argument]
	return interfaces.Same(option, a, b)
}

func claimBlocks[B interface{ block() Block }](t module.Target, blocks []B) {
	for _, b := range blocks {
		if o := module.ClaimOnHost(t, "interface "+b.block().Name); o.Ensure(b.block().Ensure) {
			o.Same = sameSetting
			o.Arguments(b, "address", "gateway", "address6", "gateway6", "mtu", "comment", "options", "members", "mode",
				"hash_policy", "primary", "ports", "vlan_aware", "vlans", "parent", "tag")
		}
	}
}

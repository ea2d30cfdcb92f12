package interfaces_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/stretchr/testify/require"
)

const byHand = `# written by hand
auto lo nic1
iface lo inet loopback

iface nic0 inet manual

auto vmbr0
iface vmbr0 inet static
	address 192.0.2.11/24
	gateway 192.0.2.1
	bridge_ports nic0
	# why: a note inside
	post-up ip route add 10.9.0.0/24 \
		via 192.0.2.254
#front

iface vmbr0 inet6 auto

iface nic1 inet static
    address 10.0.1.5
    netmask 255.255.255.0
    address 10.0.3.5/24

# about nic2
iface nic2 inet manual

source /etc/network/interfaces.d/*
`

func parse(t testing.TB, text string) *interfaces.File {
	t.Helper()
	f, err := interfaces.Parse(text)
	require.NoError(t, err)
	return f
}

func merge(t testing.TB, text string, declared ...interfaces.Declared) string {
	t.Helper()
	f, err := parse(t, text).Merge(declared)
	require.NoError(t, err)
	return f.String()
}

func at(address string) interfaces.Family {
	p, _ := netip.ParsePrefix(address) // "" removes
	return interfaces.Family{Address: &p}
}

func via(address, gateway string) interfaces.Family {
	f := at(address)
	f.Gateway = new(netip.MustParseAddr(gateway))
	return f
}

func ports(names ...string) *[]string { return &names }

func TestMergeChangesOnlyItsOwnLines(t *testing.T) {
	for name, tt := range map[string]struct {
		interfaces.Declared
		replaced []string // pairs
	}{
		"old spellings":  {interfaces.Declared{Name: "vmbr0", Kind: interfaces.Bridge, Ports: ports("nic0"), Comment: new("front")}, nil},
		"a netmask":      {interfaces.Declared{Name: "nic1", Kind: interfaces.NIC, V4: at("10.0.1.5/24")}, nil},
		"second address": {interfaces.Declared{Name: "nic1", Kind: interfaces.NIC, V4: at("10.0.3.6/24")}, []string{"10.0.3.5", "10.0.3.6"}},
		"first address": {interfaces.Declared{Name: "nic1", Kind: interfaces.NIC, V4: at("10.0.2.5/25")},
			[]string{"10.0.1.5\n    netmask 255.255.255.0", "10.0.2.5/25"}},
		"no address": {interfaces.Declared{Name: "vmbr0", Kind: interfaces.Bridge, V4: at("")},
			[]string{"static\n\taddress 192.0.2.11/24\n\tgateway 192.0.2.1\n", "manual\n"}},
		"ports and comment": {interfaces.Declared{Name: "vmbr0", Kind: interfaces.Bridge, Ports: ports("nic2"), Comment: new("back")},
			[]string{"bridge_ports nic0", "bridge_ports nic2", "#front", "#back"}},
		"a hook": {interfaces.Declared{Name: "vmbr0", Kind: interfaces.Bridge, Options: map[string]string{"post_up": "true"}},
			[]string{"#front", "\tpost-up true\n#front"}},
		"IPv6": {interfaces.Declared{Name: "nic1", Kind: interfaces.NIC, V6: via("2001:db8::5/64", "fe80::1")},
			[]string{"\n# about", "\niface nic1 inet6 static\n\taddress 2001:db8::5/64\n\tgateway fe80::1\n\n# about"}},
		"absent": {interfaces.Declared{Name: "nic1", Kind: interfaces.NIC, Absent: true}, []string{
			"auto lo nic1", "auto lo",
			"iface nic1 inet static\n    address 10.0.1.5\n    netmask 255.255.255.0\n    address 10.0.3.5/24\n\n", "",
		}},
		"a new bridge": {interfaces.Declared{Name: "vmbr1", Kind: interfaces.Bridge, Options: map[string]string{"bridge-vlan-aware": "yes"}},
			[]string{"source", "auto vmbr1\niface vmbr1 inet manual\n\tbridge-ports none\n\tbridge-stp off\n\tbridge-fd 0\n" +
				"\tbridge-vlan-aware yes\n\tbridge-vids 2-4094\n\nsource"}},
		"a named VLAN": {interfaces.Declared{Name: "vlan30", Kind: interfaces.VLAN, Parent: "vmbr0", Tag: 30},
			[]string{"source", "auto vlan30\niface vlan30 inet manual\n\tvlan-raw-device vmbr0\n\nsource"}},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, strings.NewReplacer(tt.replaced...).Replace(byHand), merge(t, byHand, tt.Declared))
		})
	}
}

func TestWhatTheWebInterfaceWritesIsNoChange(t *testing.T) {
	const rewritten = "auto bond0\niface bond0 inet manual\n\tbond-slaves nic2 nic3\n\tbond-miimon 100\n\tbond-mode 4\n\n" +
		"auto vmbr1\niface vmbr1 inet manual\n\tbridge-ports bond0\n\tbridge-stp off\n\tbridge-fd 0\n" +
		"\tbridge-vlan-aware yes\n\tbridge-vids 10 20-30\n#guests ü\n"
	require.Equal(t, rewritten, merge(t, rewritten,
		interfaces.Declared{Name: "bond0", Kind: interfaces.Bond, Ports: ports("nic3", "nic2"), Options: map[string]string{"bond-mode": "802.3ad"}},
		interfaces.Declared{Name: "vmbr1", Kind: interfaces.Bridge, Comment: new("guests ü"), Options: map[string]string{
			"bridge-vlan-aware": "yes", "bridge-vids": "25-30 10 20 21-26", "bridge_stp": "no",
		}}))
}

func drawn(r *rand.Rand) interfaces.Declared {
	kinds := []interfaces.Declared{
		{Name: "vmbr0", Kind: interfaces.Bridge}, {Name: "vmbr1", Kind: interfaces.Bridge}, {Name: "bond0", Kind: interfaces.Bond},
		{Name: "nic1", Kind: interfaces.NIC}, {Name: "nic2", Kind: interfaces.NIC}, {Name: "bond0.20", Kind: interfaces.VLAN},
	}
	d := kinds[r.IntN(len(kinds))]
	d.Absent, d.MTU = r.IntN(6) == 0, []int{0, 1500, 9000}[r.IntN(3)]
	v4, v6 := fmt.Sprintf("10.0.%d.%d/24", r.IntN(4), 4+r.IntN(2)), fmt.Sprintf("2001:db8::%d/64", 2+r.IntN(2))
	d.V4 = []interfaces.Family{{}, at(""), at(v4), via(v4, "10.0.0.1")}[r.IntN(4)]
	d.V6 = []interfaces.Family{{}, at(""), at(v6), via(v6, "fe80::1")}[r.IntN(4)]
	d.Comment = []*string{nil, new(""), new("one"), new("two")}[r.IntN(4)]
	if d.Kind == interfaces.Bridge || d.Kind == interfaces.Bond {
		d.Ports = []*[]string{nil, ports(), ports("nic0"), ports("nic2", "nic3")}[r.IntN(4)]
	}
	return d
}

func TestScenarioMergeMeansWhatIsDeclaredAndNothingElse(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		text := []string{byHand, strings.TrimSpace(byHand), strings.ReplaceAll(byHand, "\n\n", "\n"), ""}[seed%4]
		for range 8 {
			d, old := drawn(r), interfaces.Read(parse(t, text))
			text = merge(t, text, d)
			require.Equal(t, text, merge(t, text, d), "seed %d: a second merge", seed)
			now := interfaces.Read(parse(t, text))
			others := func(c interfaces.Config) interfaces.Config {
				return slices.DeleteFunc(append(interfaces.Config{}, c...), func(i interfaces.Interface) bool { return i.Name == d.Name })
			}
			require.Equal(t, others(old), others(now), "seed %d", seed)
			was, _ := old.Get(d.Name)
			is, there := now.Get(d.Name)
			if require.Equal(t, !d.Absent, there, "seed %d", seed); there {
				requireDeclared(t, d, was, is)
			}
		}
	}
}

func requireDeclared(t *testing.T, d interfaces.Declared, was, is interfaces.Interface) {
	t.Helper()
	require.True(t, is.Auto)
	require.Equal(t, d.Kind, is.Kind)
	require.Equal(t, was.Options["post-up"], is.Options["post-up"])
	require.True(t, is.MTU == d.MTU || d.MTU == 0 && is.MTU == was.MTU)
	if d.Ports != nil {
		require.ElementsMatch(t, *d.Ports, is.Ports)
	}
	for four, f := range map[bool]interfaces.Family{true: d.V4, false: d.V6} {
		own := func(i interfaces.Interface) []netip.Prefix {
			return slices.DeleteFunc(slices.Clone(i.Addresses), func(p netip.Prefix) bool { return p.Addr().Is4() != four })
		}
		switch {
		case f.Address == nil:
			require.ElementsMatch(t, own(was), own(is))
		case f.Address.IsValid():
			require.Contains(t, own(is), *f.Address)
			require.Len(t, own(is), max(1, len(own(was))))
		default:
			require.Empty(t, own(is))
		}
		if f.Gateway != nil {
			require.Contains(t, is.Gateways, *f.Gateway)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(byHand)
	f.Add("iface a\r\n\taddress \\\r\n ::1\r\n\tnetmask\n\taddress\n\tbridge-ports a")
	f.Fuzz(func(t *testing.T, text string) {
		file, err := interfaces.Parse(text)
		if err != nil {
			return
		}
		require.Equal(t, text, file.String())
		if merged, err := file.Merge([]interfaces.Declared{{Name: "a", Kind: interfaces.Bridge, V6: at("2001:db8::2/64")}}); err == nil {
			c := interfaces.Change{Old: interfaces.Read(file), New: interfaces.Read(merged)}
			c.Problems()
			c.Lost()
		}
	})
}

func running(t *testing.T) interfaces.Links {
	t.Helper()
	links, err := interfaces.ParseLinks([]byte(`[
{"ifname":"nic0","master":"vmbr0","mtu":1500,"operstate":"UP"},
{"ifname":"nic1","mtu":1500,"addr_info":[{"local":"10.0.1.5","prefixlen":24},{"local":"10.0.3.5","prefixlen":24},
  {"local":"10.0.4.5","prefixlen":24},{"local":"fe80::5","prefixlen":64}]},
{"ifname":"nic2","altnames":["enp2s0"],"mtu":1500,"operstate":"DOWN"},
{"ifname":"vmbr0","mtu":1500,"linkinfo":{"info_kind":"bridge"},"addr_info":[{"local":"192.0.2.11","prefixlen":24}]},
{"ifname":"tap100i0","master":"vmbr0v20","linkinfo":{"info_kind":"tun"}}] []`))
	require.NoError(t, err)
	return links
}

func changeOf(t *testing.T, declared ...interfaces.Declared) interfaces.Change {
	t.Helper()
	return interfaces.Change{Old: interfaces.Read(parse(t, byHand)), New: interfaces.Read(parse(t, merge(t, byHand, declared...))), Links: running(t)}
}

func TestProblems(t *testing.T) {
	bridge := func(names ...string) interfaces.Declared {
		return interfaces.Declared{Name: "vmbr1", Kind: interfaces.Bridge, Ports: &names}
	}
	nic2 := func(f interfaces.Family) interfaces.Declared {
		return interfaces.Declared{Name: "nic2", Kind: interfaces.NIC, V4: f}
	}
	for want, declared := range map[string][]interfaces.Declared{
		"":                           {bridge("enp2s0", "nic0.7"), {Name: "nic2", Kind: interfaces.NIC, MTU: 9000}},
		"there is no interface nic9": {bridge("nic9.20")},
		"nic0 would be a port of both vmbr0 and vmbr1":                                   {bridge("nic0")},
		"enp2s0 would be a port of both vmbr1 and bond0":                                 {bridge("nic2"), {Name: "bond0", Kind: interfaces.Bond, Ports: ports("enp2s0")}},
		"nic1 would have an address and also be a port of vmbr1":                         {bridge("nic1")},
		"vmbr1 would depend on itself":                                                   {bridge("vmbr1.5")},
		"vmbr0.5 would have MTU 9000, but the MTU of vmbr0 is only 1500":                 {{Name: "vmbr0.5", Kind: interfaces.VLAN, MTU: 9000}},
		"both vmbr0 and nic2 would have a gateway":                                       {nic2(via("10.0.7.5/24", "10.0.7.1"))},
		"both nic1 and nic2 would have the address 10.0.1.5":                             {nic2(at("10.0.1.5/24"))},
		"10.0.7.0/24 of nic2 is the network address or the broadcast address":            {nic2(at("10.0.7.0/24"))},
		"10.0.7.255/24 of nic2 is the network address or the broadcast address":          {nic2(at("10.0.7.255/24"))},
		"the gateway 192.0.2.1 is not the address of another host in a network of vmbr0": {{Name: "vmbr0", Kind: interfaces.Bridge, V4: at("10.0.7.5/24")}},
		"vmbr0 would be removed; running guests use it: 100":                             {{Name: "vmbr0", Kind: interfaces.Bridge, Absent: true}},
		"vmbr0 would lose its last port; running guests use it: 100":                     {{Name: "vmbr0", Kind: interfaces.Bridge, Ports: ports()}},
	} {
		var saw []string
		for _, p := range changeOf(t, declared...).Problems() {
			saw = append(saw, p.Saw)
		}
		require.Equal(t, want, strings.Join(saw, "\n"))
	}
}

func TestAnAddressThatMovesIsNotLost(t *testing.T) {
	c := changeOf(t, interfaces.Declared{Name: "nic1", Kind: interfaces.NIC, V4: at("")},
		interfaces.Declared{Name: "vmbr1", Kind: interfaces.Bridge, Ports: ports("nic1"), V4: at("10.0.1.5/24")})
	require.Equal(t, "[10.0.3.5 10.0.4.5]", fmt.Sprint(c.Lost()), "the second was added by hand")
	require.Empty(t, c.Gained())
	require.Empty(t, c.Unproved([]string{"nic1", "vmbr1"}, c.After()))
	require.Contains(t, c.Unproved(nil, c.Links), "vmbr1 does not exist")
	require.Contains(t, c.Unproved(nil, c.Links), "nic1 still has the address 10.0.3.5/24")
}

func TestAPortWithoutACableIsNoProof(t *testing.T) {
	c := changeOf(t, interfaces.Declared{Name: "vmbr0", Kind: interfaces.Bridge, Ports: ports("nic2")})
	now := c.After()
	require.Empty(t, c.Unproved(nil, now))
	now[2].State = "DOWN"
	require.Equal(t, []string{"no port of vmbr0 has a link any more"}, c.Unproved(nil, now))
}

func TestANICKeepsTheNameThatTheFileHas(t *testing.T) {
	declared := interfaces.Respell([]interfaces.Declared{{Name: "vmbr1", Ports: ports("enp2s0")}}, interfaces.Read(parse(t, byHand)), running(t))
	require.Equal(t, ports("nic2"), declared[0].Ports)
}

// Package netdraw draws a node's network and a change that cuts the node off, for tests on the lab and on real programs.
package netdraw

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
)

// Node is what a drawing needs to know of a node.
type Node struct {
	// NICs are five names. Only the first leads to the controller.
	NICs             []string
	Address, Gateway string
	// Layers says that the kernel has bonds, VLANs and VLAN-aware bridges.
	Layers bool
}

// Case is an interfaces file, the commands that an admin has run after it, and the blocks of a wrong network task.
type Case struct{ File, ByHand, Blocks string }

// part is a piece of a file with some changes that fit it. In both, NIC stands for a NIC and # for its number.
type part struct {
	file, byHand string
	changes      []string
}

const (
	addressed = `interface "NIC" {; address = "10.#.0.2/24"; address6 = "fd00:#::2/64"; mtu = 9000; }`
	bridged   = `interface "NIC" {; address = ""; address6 = ""; }; bridge "vmbr#" {; ports = ["NIC"]; address = "10.#.1.2/24"; }`
	bonded    = `bond "bond#" {; members = ["NIC"]; mode = "lacp"; mtu = 9000; }; vlan "bond#.20" { address = "10.#.2.2/24" }`
	tagged    = `vlan "NIC.30" { address = "10.#.3.2/24" }`
	smaller   = `bridge "vmbr#" {; address = "10.#.1.3/24"; mtu = 1400; }`
	static    = "iface NIC inet static; address 10.#.0.1/24"
	bridge    = "iface vmbr# inet static; address 10.#.1.1/24; bridge-ports NIC"
	front     = "auto vmbr0; iface vmbr0 inet static; address ADDRESS/24; gateway GATEWAY; bridge-stp off; bridge-fd 0; "
	manual    = "iface NIC inet manual; "
)

var (
	spares = []part{
		{manual, "", []string{addressed, bridged, bonded, tagged}}, // as the installer writes it
		{"", "", []string{addressed, bridged, bonded}},
		{manual, "ip link set NIC up mtu 1400; ip addr add 10.#.9.1/24 dev NIC", []string{addressed, bridged, bonded}},
		{static, "", []string{addressed, bridged}},
		{"auto NIC; " + static + "; mtu 4000", "ip route add 172.16.#.0/24 via 10.#.0.9 dev NIC", []string{addressed, bridged, tagged}},
		{"auto NIC; " + static + "; iface NIC inet6 static; address fd00:#::1/64", "", []string{addressed, bridged}},
		{manual + bridge, "", []string{smaller}},
		{manual + "auto vmbr#; " + bridge, "",
			[]string{smaller, `bridge "vmbr#" { ensure = "absent" }`, `bridge "vmbr#" { vlan_aware = true }`}},
		{manual + "auto vmbr#; iface vmbr# inet manual; bridge-ports none", "", []string{bridged}},
		{manual + "auto bond#; iface bond# inet manual; bond-slaves NIC; bond-mode 802.3ad; " +
			"auto bond#.10; iface bond#.10 inet static; address 10.#.4.1/24", "",
			[]string{bonded, `vlan "bond#.10" { ensure = "absent" }`}},
	}
	fronts = []string{
		manual + front + "bridge-ports NIC",
		manual + front + "bridge-ports NIC; iface vmbr0 inet6 static; address fd00::1/64",
		manual + front + "bridge-ports NIC; bridge-vlan-aware yes; bridge-vids 2-4094",
		manual + "iface bond0 inet manual; bond-slaves NIC; bond-mode active-backup; " + front + "bridge-ports bond0",
	}
	habits = []string{"", "ip addr add 10.99.0.1/24 dev vmbr0", "ip route add 172.17.0.0/16 via GATEWAY dev vmbr0"}
	wrongs = []string{
		`bridge "vmbr0" { ports = ["NIC"] }`,
		`interface "NIC" { mtu = 9000 }; bridge "vmbr0" {; ports = ["NIC"]; mtu = 9000; address6 = "fd00::2/64"; }`,
		`bridge "vmbr0" { address = "" }; interface "NIC" {; address = "ADDRESS/24"; gateway = "GATEWAY"; }`,
		`bond "bond#" {; members = ["NIC"]; mode = "lacp"; }; bridge "vmbr0" { ports = ["bond#"] }`,
	}
)

// Draw makes the case of a seed.
func (n Node) Draw(seed uint64) (c Case) {
	random := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // it must repeat
	possible := func(text string) bool {
		return n.Layers || !strings.Contains(text, "bond") && !strings.Contains(text, "vlan")
	}
	pick := func(list []string) string {
		list = slices.DeleteFunc(slices.Clone(list), func(text string) bool { return !possible(text) })
		return list[random.IntN(len(list))]
	}
	add := func(nic int, file, byHand, blocks string) {
		fill := strings.NewReplacer("NIC", n.NICs[nic], "#", fmt.Sprint(nic), "ADDRESS", n.Address, "GATEWAY", n.Gateway, "; ", "\n")
		c = Case{c.File + fill.Replace(file) + "\n\n", c.ByHand + fill.Replace(byHand) + "\n", c.Blocks + fill.Replace(blocks) + "\n"}
	}
	add(0, "auto lo; iface lo inet loopback; "+pick(fronts), pick(habits), "")
	for nic := 1; nic < len(n.NICs)-1; {
		if p := spares[random.IntN(len(spares))]; possible(p.file) {
			add(nic, p.file, p.byHand, pick(p.changes))
			nic++
		}
	}
	add(len(n.NICs)-1, manual, "", pick(wrongs))
	return c
}

// Read is a script whose output Facts takes.
const Read = "ip -d -j addr; ip -j -4 route show table all; ip -j -6 route show table all"

// Facts lists links, addresses and routes in a fixed order, without what the kernel makes up for IPv6.
func Facts(out string) (facts []string, err error) {
	for lists := json.NewDecoder(strings.NewReader(out)); ; {
		var list []struct {
			Ifname, Master, Address, Dst, Gateway, Dev, Table string
			Flags                                             []string
			MTU, Metric                                       int
			Linkinfo                                          struct {
				Data struct {
					Filtering int `json:"vlan_filtering"`
				} `json:"info_data"`
			}
			Addrs []struct {
				Local     string
				Prefixlen int
			} `json:"addr_info"`
		}
		if err := lists.Decode(&list); errors.Is(err, io.EOF) {
			return slices.Sorted(slices.Values(slices.DeleteFunc(facts, func(f string) bool { return strings.Contains(f, "fe80:") }))), nil
		} else if err != nil {
			return nil, err
		}
		for _, e := range list {
			switch {
			case e.Ifname != "":
				facts = append(facts, fmt.Sprintln(e.Ifname, e.Address, "master", e.Master, "mtu", e.MTU,
					"up", slices.Contains(e.Flags, "UP"), e.Linkinfo))
			case e.Table != "local":
				facts = append(facts, fmt.Sprintln("route", e.Dst, e.Gateway, e.Dev, e.Metric, e.Table))
			}
			for _, a := range e.Addrs {
				facts = append(facts, fmt.Sprintln(e.Ifname, a.Local, a.Prefixlen))
			}
		}
	}
}

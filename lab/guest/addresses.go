package guest

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// bootTime is how long a system takes until its agent answers and DHCP has given it an address.
const bootTime = 10 * time.Second

// setBlank notes whether a VM's disks are without a system.
func (w *World) setBlank(id int, blank bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.blank[id] = blank
}

func (w *World) isBlank(id int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.blank[id]
}

func (h *Host) booted(id int) bool {
	i := h.instanceOf(id)
	now := h.m.Clock().Elapsed()
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return i != nil && now-i.booted >= bootTime
}

func agentEnabled(value string) bool {
	opts := pvecfg.Properties(value)
	on, _ := flag.Normalise(cmp.Or(opts[""], opts["enabled"]))
	return on == "1"
}

// agentAnswers says why a VM's agent does not answer. It does with a host of the lab inside, and in a VM that was made
// from an image or as a clone, once that has booted.
func (h *Host) agentAnswers(id int, conf *Config) error {
	h.w.mu.Lock()
	_, fromSpec := h.w.systems[id]
	i := h.running[id]
	silent := i != nil && (i.mute || i.status() != "running")
	h.w.mu.Unlock()
	switch {
	case !agentEnabled(conf.Values["agent"]):
		return errors.New("No QEMU guest agent configured") // Proxmox's words
	case !h.runs(id):
		return fmt.Errorf("VM %d is not running", id)
	case silent, h.w.inside(id) == nil && (fromSpec || h.w.isBlank(id) || !h.booted(id)):
		return errNoAgent
	}
	return nil
}

var errNoAgent = errors.New("QEMU guest agent is not running")

// interfaces is what the agent or a container's namespace tells of a running guest's network.
func (h *Host) interfaces(k *kind, id int, conf *Config) []pvetool.Object {
	rows := []pvetool.Object{k.interfaceRow("lo", "00:00:00:00:00:00", []netip.Prefix{netip.MustParsePrefix("127.0.0.1/8"), netip.MustParsePrefix("::1/128")})}
	onDrive := ParseConfig(conf.Special[cloudSection]).Values
	for n, key := range conf.nics() {
		nic := pvecfg.Properties(conf.Values[key])
		config := nic
		if k == vm {
			name := "ipconfig" + key[len("net"):]
			config = pvecfg.Properties(cmp.Or(onDrive[name], conf.Values[name], "ip=dhcp"))
		}
		var addresses []netip.Prefix
		for _, version := range []string{"ip", "ip6"} {
			if p, err := netip.ParsePrefix(config[version]); err == nil {
				addresses = append(addresses, p)
			}
		}
		if config["ip"] == "dhcp" && (k == vm || h.booted(id)) {
			addresses = append(h.lease(id, nic["bridge"]), addresses...)
		}
		mac := macAddress.FindString(conf.Values[key])
		if m, err := net.ParseMAC(mac); err == nil {
			linkLocal := [16]byte{0xfe, 0x80, 8: m[0] ^ 2, m[1], m[2], 0xff, 0xfe, m[3], m[4], m[5]}
			addresses = append(addresses, netip.PrefixFrom(netip.AddrFrom16(linkLocal), 64))
		}
		rows = append(rows, k.interfaceRow(cmp.Or(nic["name"], fmt.Sprintf("eth%d", n)), mac, addresses))
	}
	return rows
}

// lease is the address of the host inside a guest, or one in the subnet that the node has on the bridge.
func (h *Host) lease(id int, bridge string) []netip.Prefix {
	first := func(i machine.Interface) bool { return len(i.Addrs) > 0 && !i.Addrs[0].Addr().IsLoopback() }
	if m := h.w.inside(id); m != nil {
		for _, i := range m.Interfaces() {
			if first(i) {
				return []netip.Prefix{i.Addrs[0]}
			}
		}
	}
	for _, i := range h.m.Interfaces() {
		if i.Name == bridge && first(i) && i.Addrs[0].Addr().Is4() {
			address := i.Addrs[0].Addr().As4()
			address[3] = byte((100 + id%150) & 0xff)
			return []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4(address), i.Addrs[0].Bits())}
		}
	}
	return nil
}

func (k *kind) interfaceRow(name, mac string, addresses []netip.Prefix) pvetool.Object {
	row, list := pvetool.Object{"name": name, "hardware-address": strings.ToLower(mac)}, []pvetool.Object{}
	for _, p := range addresses {
		version := map[bool]string{true: "ipv4", false: "ipv6"}[p.Addr().Is4()]
		var bits any = p.Bits()
		if k == ct {
			bits = strconv.Itoa(p.Bits())
			version = map[string]string{"ipv4": "inet", "ipv6": "inet6"}[version]
			row[version] = p.String()
		}
		list = append(list, pvetool.Object{"ip-address": p.Addr().String(), "ip-address-type": version, "prefix": bits})
	}
	if row["ip-addresses"] = list; k == ct {
		row["hwaddr"] = row["hardware-address"]
	}
	return row
}

package guesthost

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/transport"
)

// maxNICs is how many network devices a guest can have.
const maxNICs = 32

var errNoAgent = errors.New("the VM has no guest agent")

func hasAgent(d guest.Detail) bool {
	return config.Bool(config.ParseProperties(d.Current["agent"], "enabled")["enabled"])
}

// addressOf is the address of the guest's first network device: the configured one, or else what the guest reports.
func addressOf(ctx context.Context, node transport.Conn, d guest.Detail) (netip.Addr, error) {
	for i := range maxNICs {
		nic := d.Current["net"+strconv.Itoa(i)]
		if nic == "" {
			continue
		}
		settings := config.ParseProperties(nic, "")
		if d.Kind == guest.VM {
			settings = config.ParseProperties(d.Current["ipconfig"+strconv.Itoa(i)], "")
		}
		if address, err := best([]string{settings["ip"], settings["ip6"]}); err == nil {
			return address, nil
		}
		if d.Kind == guest.VM {
			return fromAgent(ctx, node, d, nic)
		}
		return fromContainer(ctx, node, d, settings["name"])
	}
	return netip.Addr{}, module.Fatal(errors.New("it has no network device"))
}

// fromAgent goes by the MAC address, since a guest also reports its own bridges and tunnels.
func fromAgent(ctx context.Context, node transport.Conn, d guest.Detail, nic string) (netip.Addr, error) {
	if !hasAgent(d) {
		return netip.Addr{}, module.Fatal(fmt.Errorf("no address is configured, and %w: give it a static address, or enable the agent", errNoAgent))
	}
	var answer struct {
		Result []struct {
			MAC       string `json:"hardware-address"`
			Addresses []struct {
				IP string `json:"ip-address"`
			} `json:"ip-addresses"`
		}
	}
	path := api.Join("/nodes", d.Node, "qemu", strconv.Itoa(d.ID), "agent", "network-get-interfaces")
	if err := api.Do(ctx, node, api.Get(path, nil), &answer); err != nil {
		return netip.Addr{}, err
	}
	var all []string
	for _, device := range answer.Result {
		for _, a := range device.Addresses {
			if device.MAC != "" && strings.Contains(strings.ToLower(nic), "="+strings.ToLower(device.MAC)) {
				all = append(all, a.IP)
			}
		}
	}
	return best(all)
}

func fromContainer(ctx context.Context, node transport.Conn, d guest.Detail, device string) (netip.Addr, error) {
	out, err := inside(ctx, node, d, "ip", "-o", "address")
	if err != nil {
		return netip.Addr{}, err
	}
	var all []string
	for line := range strings.Lines(out) {
		if f := strings.Fields(line); len(f) > 3 && f[1] == device { // 2: eth0 inet 192.0.2.7/24 …
			all = append(all, f[3])
		}
	}
	return best(all)
}

// best is the first IPv4 address that others can reach, or else the first of IPv6. A prefix length is ignored.
func best(texts []string) (netip.Addr, error) {
	var usable []netip.Addr
	for _, text := range texts {
		text, _, _ = strings.Cut(text, "/")
		if a, err := netip.ParseAddr(text); err == nil && a.IsGlobalUnicast() && a.Zone() == "" {
			usable = append(usable, a.Unmap())
		}
	}
	if len(usable) == 0 {
		return netip.Addr{}, errors.New("it has no address yet")
	}
	return usable[max(slices.IndexFunc(usable, netip.Addr.Is4), 0)], nil
}

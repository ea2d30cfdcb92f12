package guesthost

import (
	"cmp"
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
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// maxNICs is how many network devices a guest can have.
const maxNICs = 32

var errNoAgent = errors.New("the VM has no guest agent")

func hasAgent(d guest.Detail) bool {
	return config.Bool(config.ParseProperties(d.Current["agent"], "enabled")["enabled"])
}

// addressOf is the address of the guest's first network device: the configured one, or else what the guest reports.
// unproven is the device's config if there is only the guest's word for it.
func addressOf(ctx context.Context, node transport.Conn, d guest.Detail) (address netip.Addr, unproven string, err error) {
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
			return address, "", nil
		}
		address, err = reported(ctx, node, d, nic)
		return address, nic, err
	}
	return netip.Addr{}, "", module.Fatal(errors.New("the guest has no network device"))
}

// hasMAC reports whether the config of a network device has a MAC address.
func hasMAC(nic, mac string) bool {
	return mac != "" && strings.Contains(strings.ToLower(nic)+",", "="+strings.ToLower(mac)+",")
}

// owns proves that the machine behind conn has a guest's network device. A host key cannot: the guest names that too,
// and clones may share one.
func owns(ctx context.Context, conn transport.Conn, nic string) error {
	r, err := conn.Run(ctx, transport.Command{Script: "cat /sys/class/net/*/address", Timeout: askWithin})
	if err != nil || slices.ContainsFunc(strings.Fields(r.Out()), func(mac string) bool { return hasMAC(nic, mac) }) {
		return err
	}
	return module.Fatal(errors.New("the host at this address does not have the guest's MAC address"))
}

// device is a network device as a VM's agent or a container's node lists it.
type device struct {
	MAC       string `json:"hardware-address"`
	Addresses []struct {
		IP string `json:"ip-address"`
	} `json:"ip-addresses"`
	// Older nodes give only these for a container.
	HWAddr, Inet, Inet6 string
}

func devicesOf(ctx context.Context, node transport.Conn, d guest.Detail) ([]device, error) {
	var answer struct{ Result []device }
	path := api.Join("/nodes", d.Node, d.Kind.API(), strconv.Itoa(d.ID))
	var err error
	switch {
	case d.Kind == guest.CT:
		err = api.Do(ctx, node, api.Get(api.Join(path, "interfaces"), nil), &answer.Result)
	case hasAgent(d):
		err = api.Do(ctx, node, api.Get(api.Join(path, "agent", "network-get-interfaces"), nil), &answer)
	default:
		err = module.Fatal(fmt.Errorf("no address is configured, and %w: give the guest a static address, or enable the agent", errNoAgent))
	}
	return answer.Result, err
}

// reported goes by the MAC address, since a guest also has its own bridges and tunnels.
func reported(ctx context.Context, node transport.Conn, d guest.Detail, nic string) (netip.Addr, error) {
	devices, err := devicesOf(ctx, node, d)
	if err != nil {
		return netip.Addr{}, err
	}
	var all []string
	for _, device := range devices {
		if !hasMAC(nic, cmp.Or(device.MAC, device.HWAddr)) {
			continue
		}
		for _, a := range device.Addresses {
			all = append(all, a.IP)
		}
		all = append(all, device.Inet, device.Inet6)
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
		return netip.Addr{}, errors.New("the guest has no IP address yet")
	}
	return usable[max(slices.IndexFunc(usable, netip.Addr.Is4), 0)], nil
}

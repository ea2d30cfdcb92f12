package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// provable lists the gateways that must answer after the change: those of an IP version whose gateway answers now. The login
// of a controller in the node's own network would not notice a dead one.
func (w *rewiring) provable(ctx context.Context, t module.Target) (list []netip.Addr, err error) {
	conn, err := t.Conn(ctx, w.host)
	if err != nil {
		return nil, err
	}
	answered := map[bool]bool{}
	for _, g := range gatewaysOf(w.Old) {
		if answered[g.Is4()], err = pings(ctx, conn, g); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(gatewaysOf(w.New), func(g netip.Addr) bool {
		return !answered[g.Is4()] || slices.Contains(w.args.Allow, gatewayName(g))
	}), nil
}

func (w *rewiring) answer(ctx context.Context, conn transport.Conn, gateways []netip.Addr) error {
	for _, g := range gateways {
		ok, err := pings(ctx, conn, g)
		if err != nil {
			return err
		}
		if !ok {
			return fmt.Errorf("the gateway %s does not respond to ping; if this is expected, set %s", g, w.allowing(gatewayName(g)))
		}
	}
	return nil
}

func gatewayName(g netip.Addr) string { return "gateway:" + g.WithZone("").String() }

func gatewaysOf(c interfaces.Config) (all []netip.Addr) {
	for _, i := range c {
		if !i.Auto || i.Options["vrf"] != "" {
			continue
		}
		for _, g := range i.Gateways {
			if g.IsLinkLocalUnicast() {
				g = g.WithZone(i.Name) // IPv4 has no zones, and stays as it is
			}
			all = append(all, g)
		}
	}
	return all
}

func pings(ctx context.Context, conn transport.Conn, a netip.Addr) (bool, error) {
	c := transport.Command{Argv: []string{"ping", "-c", "1", "-W", "1", a.String()}, Timeout: 10 * time.Second}
	r, err := conn.Run(ctx, c)
	return err == nil && r.Err(c) == nil, err
}

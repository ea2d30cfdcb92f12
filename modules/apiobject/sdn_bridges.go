package apiobject

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// vnetsExist asks a node's kernel for the bridges of its zones. Proxmox VE calls a simple zone available once its file
// is written, even if the reload has failed (pve-network, Zones/Plugin.pm, generate_status_message).
func vnetsExist(ctx context.Context, t module.Target, conn transport.Conn, node string, zones []object.Values) error {
	if len(zones) == 0 || !t.Selected(node) {
		return nil
	}
	var vnets []object.Values
	if err := api.Do(ctx, conn, api.Get(sdn+"/vnets", nil), &vnets); err != nil {
		return fmt.Errorf("the VNets cannot be read: %w", err)
	}
	list := transport.Command{Argv: []string{"ls", "/sys/class/net"}, Timeout: 20 * time.Second}
	r, err := members.Try(ctx, t, node, list)
	if err != nil {
		return err
	}
	if err := r.Err(list); err != nil {
		return err
	}
	links := strings.Fields(r.Out())
	for _, vnet := range vnets {
		ofNode := slices.ContainsFunc(zones, func(z object.Values) bool { return z["zone"] == vnet["zone"] })
		if ofNode && !slices.Contains(links, vnet["vnet"]) {
			return fmt.Errorf("%s has no bridge for VNet %s (look: ifquery -c %[2]s; fix: ifreload -a)", node, vnet["vnet"])
		}
	}
	return nil
}

package moves

import (
	"context"
	_ "embed"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file has the edits of guests' configs for which Proxmox VE has no call.

//go:embed edit.sh
var editScript string

// editConfigs runs a program of sed over those configs of a node that match a pattern, and returns their IDs. No guests means all.
func editConfigs(ctx context.Context, t module.Target, node, pattern, program string, guests ...guest.Guest) ([]string, error) {
	argv := []string{pattern, program}
	for _, g := range guests {
		argv = append(argv, guest.ConfigFile(node, g))
	}
	r, err := members.Exec(ctx, t, node, transport.Command{Script: editScript, Argv: argv, Mutates: true, Timeout: 5 * time.Minute})
	return strings.Fields(r.Out()), err
}

// DeleteLock removes a migration's lock without qm or pct. The API cannot unlock a container: PUT config refuses a locked one.
func DeleteLock(ctx context.Context, t module.Target, g guest.Guest) error {
	if _, err := editConfigs(ctx, t, g.Node, "^lock: migrate$", "/^lock: migrate$/d", g); err != nil {
		return fmt.Errorf("cannot delete the lock of %s: %w", g, err)
	}
	return nil
}

// withoutUID leaves the other members of meta. A VM needs creation-qemu for the names of its NICs.
const withoutUID = `/^meta:/{s/$/,/;s/([ ,])uid=[^,]*,/\1/;s/([ ,])rtime=[^,]*,/\1/;s/,$//;/^meta: *$/d;}`

// RemoveUIDs makes the configs of a node's guests readable for older versions (see guest.Versions.DropsUID). No guests means all.
func RemoveUIDs(ctx context.Context, t module.Target, node string, guests ...guest.Guest) error {
	ids, err := editConfigs(ctx, t, node, "^meta:.*uid=", withoutUID, guests...)
	if err != nil {
		return fmt.Errorf("cannot remove the uid from the guests of %s: %w", node, err)
	}
	if len(ids) > 0 {
		t.Log(node, "removed the uid, which older versions cannot read, from these guests: "+strings.Join(ids, ", "))
	}
	return nil
}

// RemoveUIDFor prepares a guest's return to a node. It does nothing unless that node cannot read a uid.
func RemoveUIDFor(ctx context.Context, t module.Target, site *guest.Site, g guest.Guest, to string) error {
	if !site.DropsUID(g.Node, to) {
		return nil
	}
	return RemoveUIDs(ctx, t, g.Node, g)
}

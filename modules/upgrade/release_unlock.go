package upgrade

import (
	"context"
	"fmt"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A failed migration can leave a guest stopped and locked on a node that an update has broken. This file removes the
// lock, in the first way that is possible:
//
//  1. Use qm or pct on that node. These tools may be what is broken.
//  2. Move the guest's configuration to the node where it last ran, and use the tools there. This is not done if disks
//     would have to be copied, or if HA manages the guest.
//  3. Delete the lock's line from the configuration.

// unlockForRescue removes the lock. last is the node on which the guest last ran, and move describes the migration there.
func unlockForRescue(ctx context.Context, t module.Target, g guest.Guest, move guest.Move, last string) error {
	if unlockGuest(ctx, t, g) == nil {
		return nil
	}
	onlyConfigMoves := len(move.Copied) == 0 && !g.ByHA()
	if g.Node != last && onlyConfigMoves {
		return reassignGuest(ctx, t, g, last)
	}
	return deleteMigrationLock(ctx, t, g)
}

func unlockGuest(ctx context.Context, t module.Target, g guest.Guest) error {
	if g.Lock == "" {
		return nil
	}
	return runOn(ctx, t, g.Node, "unlock "+g.String(), transport.Command{
		Argv: []string{g.Kind.Tool(), "unlock", strconv.Itoa(g.ID)}, Mutates: true, Timeout: askTimeout,
	})
}

// reassignScript moves the configuration $1 to $2, as a migration does. The lock keeps the guest from starting meanwhile.
const reassignScript = `grep -q '^lock: migrate' "$1" && mv "$1" "$2"`

// reassignGuest gives a locked, stopped guest to another node, without using the tools of its present node.
func reassignGuest(ctx context.Context, t module.Target, g guest.Guest, to string) error {
	err := runOn(ctx, t, to, "move the configuration of "+g.String(), transport.Command{
		Script: reassignScript, Argv: []string{guestConfigOn(g.Node, g), guestConfigOn(to, g)}, Mutates: true, Timeout: askTimeout,
	})
	if err != nil {
		return err
	}
	g.Node = to
	return unlockGuest(ctx, t, g)
}

// deleteLockScript deletes a migration's lock from the configuration $1, under the lock file $2, as remove_lock of
// PVE::AbstractConfig does. The API cannot unlock a container: PUT config refuses a locked one, and has no skiplock.
const deleteLockScript = `mkdir -p "${2%/*}" && flock -w 10 "$2" sh -c '
sed "/^lock: migrate\$/d" "$1" >"$1.tmp.$$" && mv "$1.tmp.$$" "$1" || { rm -f "$1.tmp.$$"; exit 1; }' sh "$1"`

// deleteMigrationLock unlocks a guest without using the tools of its node.
func deleteMigrationLock(ctx context.Context, t module.Target, g guest.Guest) error {
	lockFile := fmt.Sprintf("/var/lock/qemu-server/lock-%d.conf", g.ID)
	if g.Kind == guest.CT {
		lockFile = fmt.Sprintf("/run/lock/lxc/pve-config-%d.lock", g.ID)
	}
	return runOn(ctx, t, g.Node, "delete the lock of "+g.String(), transport.Command{
		Script: deleteLockScript, Argv: []string{guestConfigOn(g.Node, g), lockFile}, Mutates: true, Timeout: askTimeout,
	})
}

func guestConfigOn(node string, g guest.Guest) string {
	folder := map[guest.Kind]string{guest.VM: "qemu-server", guest.CT: "lxc"}[g.Kind]
	return fmt.Sprintf("/etc/pve/nodes/%s/%s/%d.conf", node, folder, g.ID)
}

package moves

import (
	"context"
	_ "embed"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file has the edits of guests' configs for which Proxmox VE has no call.

//go:embed edit.sh
var editScript string

//go:embed lock.sh
var lockScript string

// EditFunc defines the shell function edit_configs PATTERN PROGRAM FILE..., for scripts that run without pxrun, such as an undo.
var EditFunc = "edit_configs() (\n" + lockScript + editScript + ")\n"

// ReplaceConfig replaces the config file of a guest, unless somebody has changed the old text that has the digest. The lock
// excludes only the writers on host, which should be the guest's node. first, if given, runs just before the write.
func ReplaceConfig(ctx context.Context, t module.Target, host, file, digest, text string, first transport.Command) error {
	script := safefile.Script("replace a guest's config", lockScript+`lock_of "$1" && {
	flock -w 60 9 || { echo "another task holds the lock $lock" >&2; exit 1; }
	[ "$(sha1sum <"$1")" = "$2  -" ] || { echo "the config has changed meanwhile: plan again" >&2; exit 1; }
	(shift 3; sh -c "$@") </dev/null && replace "$1" "$3"
} 9>>"$lock"`)
	argv := append([]string{file, digest, fmt.Sprint(len(text)), first.Script, "sh"}, first.Argv...)
	_, err := members.Run(ctx, t, host, "replace "+file, transport.Command{Script: script, Argv: argv, Stdin: []byte(text)})
	return err
}

// editConfigs runs a program of sed over those configs of a node that match a pattern, and returns their IDs. No guests means all.
func editConfigs(ctx context.Context, t module.Target, node, pattern, program string, guests ...guest.Guest) ([]string, error) {
	argv := []string{pattern, program}
	for _, g := range guests {
		argv = append(argv, guest.ConfigFile(node, g))
	}
	r, err := members.Exec(ctx, t, node, transport.Command{Script: lockScript + editScript, Argv: argv, Mutates: true, Timeout: 5 * time.Minute})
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

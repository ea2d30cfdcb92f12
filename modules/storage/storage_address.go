package storage

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// cutAddress separates the new address of a Backup Server, if any, from the differences that pvesm handles. pvesm can
// change that address only by removing the storage, which deletes its key, its password and its permissions.
func cutAddress(kind string, diffs []storage.Difference) (address storage.Difference, rest []storage.Difference) {
	i := slices.IndexFunc(diffs, func(d storage.Difference) bool { return d.Option == "server" })
	if kind != "pbs" || i < 0 {
		return address, diffs
	}
	return diffs[i], slices.Concat(diffs[:i], diffs[i+1:])
}

var hostName = lazy.Compile(`^([a-zA-Z0-9]([a-zA-Z0-9-]*[a-zA-Z0-9])?\.)*[a-zA-Z0-9]([a-zA-Z0-9-]*[a-zA-Z0-9])?$`)

func isServer(text string) bool {
	ip, err := netip.ParseAddr(text)
	return hostName.MatchString(text) || (err == nil && ip.Zone() == "")
}

// addressScript changes the server of storage $1 from $2 to $3, under Proxmox VE's lock of storage.cfg. Setting the time
// of a lock to 0 asks pmxcfs to release it if it has expired.
//
//go:embed storage_address.sh
var addressScript string

func setAddress(ctx context.Context, t module.Target, host, id, from, to string) error {
	c := transport.Command{Script: addressScript, Argv: []string{id, from, to}, Timeout: actTimeout}
	_, err := members.Run(ctx, t, host, "change the address of storage "+id, c)
	return err
}

var errAddressReverted = errors.New("the address change was reverted")

// moveServer changes the address, and reverts it if the storage does not work there.
func moveServer(ctx context.Context, t module.Target, host string, a storageArgs, address storage.Difference) error {
	if err := setAddress(ctx, t, host, a.ID, address.Have, address.Want); err != nil {
		return err
	}
	failure := prove(ctx, t, host, a)
	if failure == nil || ctx.Err() != nil {
		return failure
	}
	if err := setAddress(ctx, t, host, a.ID, address.Want, address.Have); err != nil {
		return errors.Join(failure, err)
	}
	return fmt.Errorf("%w; %w", failure, errAddressReverted)
}

package upgrade

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// When old kernels are removed, a node should keep the previous kernel that has worked. That need not be the second
// newest, which the node may never have booted. This file therefore reads which kernels the node has run.

// findOldKernels lists the kernels that may be purged.
func findOldKernels(ctx context.Context, t module.Target, host string, s packages.State) packages.OldKernels {
	// A large system journal is slow to search, so first check without the history whether there is anything to remove.
	if len(s.OldKernels()) == 0 {
		return nil
	}
	booted, err := readBootedKernels(ctx, t, host)
	if err != nil {
		t.Warn(host, "no old kernel is removed, because the list of earlier boots cannot be read: "+err.Error())
		return nil
	}
	s.Boot.Booted = append(s.Boot.Booted, booted...) // from this list, OldKernels chooses the kernel to keep
	return s.OldKernels()
}

// bootHistoryProbe prints "kernel VERSION" from the record of pxrun's last reboot (sentFile), and "Linux version VERSION"
// for each boot in the system journal. The record survives a volatile or rotated journal. journalctl exits with 1 if no
// line matches.
var bootHistoryProbe = transport.Command{Timeout: 3 * time.Minute, Script: `grep -s '^kernel ' ` + sentFile + `
journalctl -q --no-pager -o cat -g '^Linux version ' _TRANSPORT=kernel PRIORITY=5 || [ $? = 1 ]`}

var bootedKernel = lazy.Compile(`(?m)^(?:kernel|Linux version) (\S+)`)

// readBootedKernels returns the versions of the kernels that a node has run, oldest first.
func readBootedKernels(ctx context.Context, t module.Target, host string) (versions []string, _ error) {
	history, err := members.Exec(ctx, t, host, bootHistoryProbe)
	if err != nil {
		return nil, err
	}
	for _, match := range bootedKernel.FindAllStringSubmatch(history.Out(), -1) {
		versions = append(versions, match[1])
	}
	return versions, nil
}

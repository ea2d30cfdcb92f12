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

// bootHistoryProbe prints the kernels that a node has run, oldest first. The record of pxrun's last reboot survives a
// volatile or rotated journal. journalctl exits with 1 if no line matches.
var bootHistoryProbe = transport.Command{Timeout: 3 * time.Minute, Script: `grep -s '^kernel ' ` + sentFile + `
journalctl -q --no-pager -o cat -g '^Linux version ' _TRANSPORT=kernel PRIORITY=5 || [ $? = 1 ]`}

var bootedKernel = lazy.Compile(`(?m)^(?:kernel|Linux version) (\S+)`)

// findOldKernels lists the kernels that may be purged. A large journal is slow to search, so the boot history is read
// only if the node has such a kernel.
func findOldKernels(ctx context.Context, t module.Target, host string, s packages.State) packages.OldKernels {
	if len(s.OldKernels()) == 0 {
		return nil
	}
	history, err := members.Exec(ctx, t, host, bootHistoryProbe)
	if err != nil {
		t.Warn(host, "no old kernel is removed, because the list of earlier boots cannot be read: "+err.Error())
		return nil
	}
	for _, m := range bootedKernel.FindAllStringSubmatch(history.Out(), -1) {
		s.Boot.Booted = append(s.Boot.Booted, m[1])
	}
	return s.OldKernels()
}

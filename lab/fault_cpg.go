package lab

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/lab/vfs"
)

// hangProcessGroups blocks /etc/pve on all nodes whose corosync runs, while votes and membership look healthy.
func hangProcessGroups(_ context.Context, l *Lab, _ *host, _ Fault) (func() error, error) {
	const corosync = "corosync.service"
	var (
		cleared atomic.Bool
		undos   []func() error
	)
	for _, h := range l.all() {
		stuck, _ := h.machine.Unit(corosync)
		hangs := func() bool {
			now, _ := h.machine.Unit(corosync)
			return !cleared.Load() && h.machine.Up() && now.Active == "active" && now.Since.Equal(stuck.Since)
		}
		undos = append(undos, h.fileFault(vfs.Fault{Below: "/etc/pve", Ask: func(ctx context.Context, _ vfs.Op, _ string) error {
			for hangs() {
				if ctx.Err() != nil || l.clock.Sleep(l.ctx, time.Second) != nil {
					return syscall.EINTR
				}
			}
			return nil
		}}))
	}
	return func() (err error) {
		cleared.Store(true)
		for _, undo := range undos {
			err = errors.Join(err, undo())
		}
		return err
	}, nil
}

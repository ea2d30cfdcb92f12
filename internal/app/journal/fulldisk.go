package journal

import (
	"errors"
	"syscall"
)

// shrinkBy is how much of a host's log is given up at a time.
const shrinkBy = 256 << 10

// withSpace repeats a write that fails for lack of space while the host logs have some to give: resume needs the journal, but no log.
func (l *hostLogs) withSpace(write func() error) error {
	for {
		err := write()
		full := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
		if !full || !l.shrink() {
			return err
		}
		l.stopped = err
	}
}

// shrink cuts the end off the largest log, and reports whether that freed anything.
func (l *hostLogs) shrink() bool {
	var largest *hostLog
	var size int64
	for _, h := range l.byHost {
		if info, err := h.f.Stat(); err == nil && info.Size() > size {
			largest, size = h, info.Size()
		}
	}
	return largest != nil && largest.f.Truncate(max(size-shrinkBy, 0)) == nil
}

func (r *Run) saveMeta() error {
	return r.hosts.withSpace(func() error { return r.store.writeMeta(r.meta) })
}

package journal

import (
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
)

// maxPending bounds the lines that wait for a write.
const maxPending = 32 << 10

// inBurst reports whether an event may wait for the next one, so that all hosts of a task share a write. A killed process loses nothing
// that resume needs: no change begins before Sync, and resume reads neither of the other two.
func inBurst(body event.Body) bool {
	switch b := body.(type) {
	case event.ChangeStarted, event.StepPlanned:
		return true
	case event.HostDone:
		return b.Error == ""
	default:
		return false
	}
}

// writePending appends the pending lines to the file. After a partial write it continues with the remainder. Call it with mu held.
func (r *Run) writePending() error {
	lines := r.pending
	if len(lines) == 0 {
		return nil
	}
	r.pending = lines[:0]
	rest := lines
	err := r.hosts.withSpace(func() error {
		n, err := r.file.Write(rest)
		rest = rest[n:]
		return err
	})
	if err != nil {
		r.size -= int64(len(lines))
		r.failed = fmt.Errorf("journal: %w", err)
	}
	return r.failed
}

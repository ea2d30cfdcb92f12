package module

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// An undo is stored with its script, which may therefore come from an earlier release. Today's scripts exit with
// gueststart.LockedExit if a backup has locked the guest that they start, and the engine repeats them later (ADR 143). An old script
// just fails, with a message such as "CT is locked (backup)". Its text can no longer change, so this file may rely on it.

// lockMessage captures what Proxmox VE says about a locked guest.
const lockMessage = `((?:CT|VM) is locked \((?:backup|snapshot|snapshot-delete)\)|can't lock file)`

var (
	// plainStart matches the old scripts that simply start a guest, after a drain or after the move of a disk.
	plainStart = lazy.Compile(`"\$1" start "\$2"|pct start "\$1"|start_guest (pct )?"\$1"`)

	anyLockMessage         = lazy.Compile(lockMessage)
	failedStartLockMessage = lazy.Compile(`ran before, and does not start on \S+ ` + lockMessage)
)

// migrate completes a decoded undo of an earlier release.
func (u *Undo) migrate() {
	if isWrittenByUser := u.Origin != nil; isWrittenByUser {
		return
	}
	// Give up after 10 seconds instead of 240, so that other guests can start in the meantime.
	u.Command.Script = strings.ReplaceAll(u.Command.Script, "id=$2 left=${3:-240}", "id=$2 left=${3:-10}")
}

// UnreportedLock returns a message such as "CT is locked (backup)" if a lock has kept the command from starting a guest, and the
// command cannot say so in its exit status. stderr is that of the failed command.
func (u Undo) UnreportedLock(stderr []byte) string {
	if isUsersOrCurrent := u.Origin != nil || strings.Contains(u.Command.Script, "locked_status="); isUsersOrCurrent {
		return ""
	}
	// Some scripts also migrate guests, and a lock can fail that too. Their message must therefore say that the start has failed.
	pattern := failedStartLockMessage
	if plainStart.MatchString(u.Command.Script) {
		pattern = anyLockMessage
	}
	if match := pattern.FindStringSubmatch(string(stderr)); match != nil {
		return match[1]
	}
	return ""
}

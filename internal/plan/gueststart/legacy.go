package gueststart

import (
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Suppose that an undo has to start container 100, while a backup has locked that container. The undo's shell script then exits
// with the status LockedExit, and the engine repeats the script later (ADR 143).
//
// But an undo is stored together with its script, which may therefore come from an older release of pxrun. An old script just
// fails, with a message such as "CT is locked (backup)". This file recognizes that failure, so that the engine can repeat old
// scripts too. It may rely on their exact text, because they can no longer change.

const (
	// currentMarker is in every script that uses LockedExit.
	currentMarker = "locked_status="
	// lockMessage captures what Proxmox VE says about a locked guest.
	lockMessage = `((?:CT|VM) is locked \((?:backup|snapshot|snapshot-delete)\)|can't lock file)`
)

var (
	// legacyStart matches the old scripts that simply start a guest, after a drain or after the move of a disk.
	legacyStart = lazy.Compile(`"\$1" start "\$2"|pct start "\$1"|start_guest (pct )?"\$1"`)

	anyLockMessage         = lazy.Compile(lockMessage)
	failedStartLockMessage = lazy.Compile(`ran before, and does not start on \S+ ` + lockMessage)
)

// LegacyLock returns a message such as "CT is locked (backup)" if a lock has kept an old script from starting a guest.
// Otherwise it returns "".
func LegacyLock(script string, r transport.Result) string {
	if r.Exit == 0 || strings.Contains(script, currentMarker) {
		return ""
	}
	// Some scripts also migrate guests, and a lock can fail that too. Their message must therefore say that the start has failed.
	pattern := failedStartLockMessage
	if legacyStart.MatchString(script) {
		pattern = anyLockMessage
	}
	if match := pattern.FindStringSubmatch(string(r.Stderr)); match != nil {
		return match[1]
	}
	return ""
}

// ShortenLegacyWait edits an old script that waits 240 seconds for the lock, so that it gives up after 10 seconds, as a current
// script does. Other guests can then be started in the meantime.
func ShortenLegacyWait(script string) string {
	return strings.ReplaceAll(script, "id=$2 left=${3:-240}", "id=$2 left=${3:-10}")
}

// BackupProbe succeeds on a node whose list of active tasks has a running backup (vzdump). The engine waits for the lock only
// while there is such a node, because the lock may otherwise be stale.
var BackupProbe = transport.Command{
	Argv:    []string{"grep", "-qsE", `^UPID(:[^:]*){4}:vzdump:[^ ]* [01]$`, "/var/log/pve/tasks/active"},
	Timeout: 30 * time.Second,
}

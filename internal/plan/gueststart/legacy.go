package gueststart

import (
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// An undo is stored with its script. The scripts of releases before ADR 143 know neither LockedExit nor reports: they
// fail with the message of Proxmox VE, at once or after four minutes. This file recognizes these scripts, whose text can
// no longer change, so that the engine can wait for them too.

const (
	// currentMarker is in every script that uses LockedExit.
	currentMarker = "locked_status="
	lockMessage   = `((?:CT|VM) is locked \((?:backup|snapshot|snapshot-delete)\)|can't lock file)`
)

var (
	// legacyStart matches the scripts that start a guest after a drain or after a disk's move.
	legacyStart = lazy.Compile(`"\$1" start "\$2"|pct start "\$1"|start_guest (pct )?"\$1"`)
	lockedStart = lazy.Compile(lockMessage)
	// lockedRevival is the message of the other scripts, in which a lock may also fail a running guest's migration.
	lockedRevival = lazy.Compile(`ran before, and does not start on \S+ ` + lockMessage)
)

// BackupProbe succeeds on a node that is running a backup.
var BackupProbe = transport.Command{
	Argv:    []string{"grep", "-qsE", `^UPID(:[^:]*){4}:vzdump:[^ ]* [01]$`, "/var/log/pve/tasks/active"},
	Timeout: 30 * time.Second,
}

// ShortenLegacyWait limits an old script's own wait to that of a current script, so that other guests can start meanwhile.
func ShortenLegacyWait(script string) string {
	return strings.ReplaceAll(script, "id=$2 left=${3:-240}", "id=$2 left=${3:-10}")
}

// LegacyLock returns the message of the lock on which an old script has failed to start a guest, or "".
func LegacyLock(script string, r transport.Result) string {
	if r.Exit == 0 || strings.Contains(script, currentMarker) {
		return ""
	}
	failure := lockedRevival
	if legacyStart.MatchString(script) {
		failure = lockedStart
	}
	if m := failure.FindStringSubmatch(string(r.Stderr)); m != nil {
		return m[1]
	}
	return ""
}

package incident

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// A backup in the mode "stop" shuts a container down and starts it again, both without a task (pve-manager 9, VZDump.pm).
// In the other modes, it explains no end of a container.

func backupStopsRead() frame.Read {
	return shell("i_backup_stops", "grep -ls 'INFO: stopping virtual guest' /var/log/vzdump/lxc-*.log; true")
}

func parseBackupStops(answers frame.Answers) (ids []string) {
	return lists.Map(strings.Fields(string(answers.Text("i_backup_stops"))), func(path string) string {
		return strings.TrimSuffix(path[strings.LastIndexByte(path, '-')+1:], ".log")
	})
}

// mayExplain reports whether a task is a backup that may have caused an event. A backup of several guests has no ID.
func (n node) mayExplain(t task, e end) bool {
	if t.Kind != "vzdump" || t.ID != "" && t.ID != e.guest[2:] || !e.during(t) {
		return false
	}
	restartsIt := func(line entry) bool { // The next backup replaces the log.
		start := end{guest: line.startedGuest(), at: line.at()}
		return start.guest == e.guest && start.at.After(e.at) && start.during(t) && !slices.ContainsFunc(n.tasks, start.duringStart)
	}
	return !e.quiet || slices.Contains(n.stoppedForBackup, e.guest[2:]) || slices.ContainsFunc(n.journal, restartsIt)
}

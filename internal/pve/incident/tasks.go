package incident

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/tasklog"
)

// task is a line of a node's task log.
type task struct{ tasklog.Task }

// tasksScript prints the tasks of guests that began at a time or later. The x makes awk compare texts.
func tasksScript(from int64) string {
	return fmt.Sprintf(`cd /var/log/pve/tasks 2>/dev/null || exit 0
set --; for f in index.1 index active; do [ ! -r $f ] || set -- "$@" $f; done
awk -F: '$6 ~ /^(qm|vz|stopall)/ && ("x" $5) >= "x%08X"' /dev/null "$@"`, from)
}

func parseTasks(text string) []task {
	return lists.Map(tasklog.Parse(text), func(t tasklog.Task) task { return task{t} })
}

func (t task) starts() bool { return t.Kind == "qmstart" || t.Kind == "vzstart" }

func (t task) migrates() bool { return t.Kind == "qmigrate" || t.Kind == "vzmigrate" }

// guest is "vm100" or "ct200". It does not hold for a backup, whose type is the same for both.
func (t task) guest() string {
	if strings.HasPrefix(t.Kind, "qm") {
		return "vm" + t.ID
	}
	return "ct" + t.ID
}

func (t task) look() string { return "pvenode task log '" + t.UPID + "'" }

func (s search) anyTask(matches func(task) bool) bool {
	return slices.ContainsFunc(s.nodes, func(n node) bool { return slices.ContainsFunc(n.tasks, matches) })
}

// notTried reports whether an error of Proxmox VE says that another task was in the way, or that a person gave up.
func notTried(result string) bool {
	return containsAny(result, "already running", "is locked", "can't lock file", "can't acquire lock", "a template",
		"interrupt", "unable to find VM", "unable to find configuration file", ".conf' does not exist")
}

func containsAny(text string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}

package incident

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// task is a line of a node's task log. One that is still running has no end.
type task struct {
	upid, kind, id string
	start, end     time.Time
	result         string
}

// tasksScript prints the tasks of guests that began at a time or later. The x makes awk compare texts.
func tasksScript(from int64) string {
	return fmt.Sprintf(`cd /var/log/pve/tasks 2>/dev/null || exit 0
cat index.1 index active 2>/dev/null | awk -F: '$6 ~ /^(qm|vz)/ && ("x" $5) >= "x%08X"'`, from)
}

// parseTasks reads lines "UPID END RESULT" of the index, and "UPID SAVED [END RESULT]" of the active tasks.
func parseTasks(text string) []task {
	var all []task
	seen := map[string]bool{}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) < 2 || seen[words[0]] {
			continue
		}
		part := strings.Split(words[0], ":") // UPID, node, pid, its start, the task's start, type, guest, user
		if len(part) < 8 {
			continue
		}
		t := task{upid: words[0], kind: part[5], id: part[6], start: hexTime(part[4])}
		rest := words[1:]
		if len(rest[0]) == 1 {
			rest = rest[1:]
		}
		if len(rest) > 0 {
			t.end, t.result = hexTime(rest[0]), strings.Join(rest[1:], " ")
		}
		seen[t.upid] = true
		all = append(all, t)
	}
	slices.SortStableFunc(all, func(a, b task) int { return a.start.Compare(b.start) })
	return all
}

func hexTime(text string) time.Time {
	seconds, _ := strconv.ParseInt(text, 16, 64) // a damaged line is older than any mark
	return time.Unix(seconds, 0)
}

func (t task) failed() bool {
	return t.result != "" && t.result != "OK" && !strings.HasPrefix(t.result, "WARNINGS")
}

func (t task) starts() bool { return t.kind == "qmstart" || t.kind == "vzstart" }

// guest is "vm100" or "ct200". It does not hold for a backup, whose type is the same for both.
func (t task) guest() string {
	if strings.HasPrefix(t.kind, "qm") {
		return "vm" + t.id
	}
	return "ct" + t.id
}

func (t task) look() string { return "pvenode task log '" + t.upid + "'" }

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

// Package tasklog reads the lists of tasks that a node keeps in /var/log/pve/tasks.
package tasklog

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Task is a line of such a list.
type Task struct {
	// UPID names the task. Kind is its type, such as "qmstart", and ID what it works on, such as "100".
	UPID, Kind, ID string
	// Node runs the task. ProcessStart is the start time of its process, as /proc/PID/stat gives it.
	Node         string
	ProcessStart uint64
	// End is zero and Result is empty while it runs, or if a crash has ended it.
	Start, End time.Time
	Result     string
}

// Ended reports whether the task has a result.
func (t Task) Ended() bool { return t.Result != "" }

// Failed reports whether the task has ended with an error. Warnings are none.
func (t Task) Failed() bool {
	return t.Ended() && t.Result != "OK" && !strings.HasPrefix(t.Result, "WARNINGS")
}

// Parse reads lines "UPID END RESULT" of the index, and "UPID SAVED [END RESULT]" of the active tasks. It returns the
// tasks in the order of their starts. Of a task that is listed twice, the first line counts. Other lines are left out.
func Parse(text string) []Task {
	var all []Task
	seen := map[string]bool{}
	for line := range strings.Lines(text) {
		if t, ok := parseLine(line); ok && !seen[t.UPID] {
			seen[t.UPID] = true
			all = append(all, t)
		}
	}
	slices.SortStableFunc(all, func(a, b Task) int { return a.Start.Compare(b.Start) })
	return all
}

// ParseUPID reads what the ID of a task says about it.
func ParseUPID(upid string) (Task, bool) {
	part := strings.Split(upid, ":") // UPID, node, pid, its start, the task's start, type, object, user
	if len(part) < 8 || part[0] != "UPID" {
		return Task{}, false
	}
	processStart, _ := strconv.ParseUint(part[3], 16, 64) // a damaged number matches no worker
	return Task{UPID: upid, Node: part[1], ProcessStart: processStart, Start: hexTime(part[4]), Kind: part[5], ID: part[6]}, true
}

func parseLine(line string) (t Task, ok bool) {
	upid, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
	if t, ok = ParseUPID(upid); !ok {
		return t, false
	}
	words := strings.Fields(rest)
	if len(words) > 0 && len(words[0]) == 1 {
		words = words[1:]
	}
	if len(words) > 0 {
		t.End, t.Result = hexTime(words[0]), cmp.Or(strings.Join(words[1:], " "), "unknown error")
	}
	return t, true
}

func hexTime(text string) time.Time {
	seconds, _ := strconv.ParseInt(text, 16, 64) // a damaged time is long ago
	return time.Unix(seconds, 0)
}

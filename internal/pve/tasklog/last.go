package tasklog

import "strings"

// LastFunc defines the shell function last_task KINDS ID LINES, where KINDS are separated by "|". It prints the index line
// of the last such task that has ended, and the last LINES lines of its log. Without such a task it prints nothing.
const LastFunc = `last_task() {
	tasks=/var/log/pve/tasks
	task=$(cat "$tasks/index.1" "$tasks/index" 2>/dev/null | grep -aE "^UPID(:[^:]*){4}:($1):$2:" | tail -n 1)
	[ -n "$task" ] || return 0
	printf '%s\n' "$task"
	cat "$tasks"/?/"${task%% *}" 2>/dev/null | tail -n "$3"
}
`

// ParseLast reads the output of last_task. Without a task it returns the zero Task.
func ParseLast(text string) (task Task, log string) {
	line, log, _ := strings.Cut(text, "\n")
	task, _ = parseLine(line)
	return task, log
}

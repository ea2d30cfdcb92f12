// Package installing finds package installations among the processes of a host. Those of its containers are among them.
// It judges the processes and not the text of a command, which may call a script that pxrun has never seen.
package installing

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/shellfile"
)

// RelayName is the last argument of the processes that pass on the output of a sheltered command.
const RelayName = "pxrun-relay"

// Script prints what Parse reads: nothing, unless a package manager or ssh runs. It reads the arguments of few processes,
// since that blocks on one that hangs in the kernel.
func Script() string {
	return shellfile.Fill(tableFile, "managers", strings.Join(managers, "|"))
}

//go:embed table.sh
var tableFile string

// AnyCandidate is a shell command that fails if Script would print nothing.
func AnyCandidate() string {
	return `grep -sqE '^(ssh|` + strings.Join(managers, "|") + `)$' /proc/[0-9]*/comm`
}

// Process is a living process.
type Process struct {
	PID  int
	Name string

	parent, session int
	args            []string
}

// String names it for people, without its arguments, which may hold a secret.
func (p Process) String() string { return fmt.Sprintf("%s, process %d", p.Name, p.PID) }

// Table holds the processes of a host by their IDs.
type Table map[int]Process

// Parse reads the output of Script. It passes over what a process left that ended while it was read.
func Parse(text string) Table {
	table := Table{}
	for line := range strings.Lines(text) {
		if p, ok := parseStat(line); ok {
			table[p.PID] = p
			continue
		}
		words := strings.Fields(line) // args PID PROGRAM ARGUMENT…
		if len(words) < 3 || words[0] != "args" {
			continue
		}
		pid, _ := strconv.Atoi(words[1]) // no process has the ID 0
		if p, ok := table[pid]; ok {
			p.args = words[3:]
			table[pid] = p
		}
	}
	return table
}

// parseStat reads "PID (NAME) STATE PARENT GROUP SESSION …". The name may hold spaces and parentheses.
func parseStat(line string) (p Process, alive bool) {
	start, end := strings.Index(line, " ("), strings.LastIndex(line, ") ")
	if start < 0 || end < start {
		return p, false
	}
	p.Name = line[start+2 : end]
	var state, group string
	_, err := fmt.Sscan(line[:start]+line[end+1:], &p.PID, &state, &p.parent, &group, &p.session)
	return p, err == nil && state != "Z"
}

// StartedBy finds an installation that the login session of a shell has started.
func (t Table) StartedBy(shell int) (Process, bool) {
	sessions := map[int]bool{shell: true}
	if p, ok := t[shell]; ok {
		sessions[p.session] = true // under sudo the shell does not lead its session
	}
	return t.find(sessions)
}

// Sheltered finds an installation that any sheltered command has started.
func (t Table) Sheltered() (Process, bool) {
	sessions := map[int]bool{}
	for _, p := range t {
		if len(p.args) > 0 && p.args[len(p.args)-1] == RelayName {
			sessions[p.session] = true
		}
	}
	return t.find(sessions)
}

func (t Table) find(sessions map[int]bool) (Process, bool) {
	for _, pid := range slices.Sorted(maps.Keys(t)) {
		if t[pid].installs() && t.descends(pid, sessions) {
			return t[pid], true
		}
	}
	return Process{}, false
}

// descends reports whether a process or an ancestor is in one of the sessions. apt, su and lxc-attach begin new ones.
func (t Table) descends(pid int, sessions map[int]bool) bool {
	for range len(t) { // an ID that was reused during the reading can close a circle
		p, ok := t[pid]
		if !ok {
			return false
		}
		if sessions[p.session] {
			return true
		}
		pid = p.parent
	}
	return false
}

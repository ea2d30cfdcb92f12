package installing

import (
	_ "embed"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/shellfile"
)

// This file finds the installations that pxrun has started. They outlive a run that is killed.

const (
	patchingLine = "patching-is-running"
	completeLine = "installations-are-listed"
)

//go:embed own.sh
var ownFile string

// OwnScript prints what ParseOwn reads. Further commands may follow it.
func OwnScript() string {
	return shellfile.Fill(ownFile, "table", Script(), "patching", patchingLine, "complete", completeLine) + "\n"
}

// ParseOwn names an installation of patching, of a detached job or of a sheltered command; "" if there is none.
// answered is false if the output of OwnScript is missing or incomplete.
func ParseOwn(text string) (installation string, answered bool) {
	lines := strings.Split(text, "\n")
	answered = slices.Contains(lines, completeLine)
	if slices.Contains(lines, patchingLine) {
		return "the unit pxrun-upgrade", answered
	}
	table := Parse(text)
	if p, found := table.Sheltered(); found {
		return p.String(), answered
	}
	for _, pid := range slices.Sorted(maps.Keys(table)) {
		if p := table[pid]; p.installs() && !p.leavesPackages() && table.isInJob(pid) {
			return p.String(), answered
		}
	}
	return "", answered
}

// leavesPackages reports whether apt only downloads or simulates.
func (p Process) leavesPackages() bool {
	isHarmless := func(arg string) bool {
		return slices.Contains([]string{"-d", "--download-only", "download", "-s", "--simulate"}, arg)
	}
	return (p.Name == "apt" || p.Name == "apt-get") && slices.ContainsFunc(p.args, isHarmless)
}

// isInJob reports whether a process descends from the shell of a detached job.
func (t Table) isInJob(pid int) bool {
	for range len(t) {
		p := t[pid]
		if len(p.args) == 1 && strings.Contains(p.args[0], "/pxrun-") && strings.HasSuffix(p.args[0], "/start") {
			return true
		}
		pid = p.parent
	}
	return false
}

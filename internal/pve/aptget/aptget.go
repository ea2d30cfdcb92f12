// Package aptget has what all callers of apt-get share: its environment, and the causes of a failure in its output.
package aptget

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Env is the environment in which apt-get asks no questions, and needrestart restarts nothing.
func Env() map[string]string {
	return map[string]string{
		"DEBIAN_FRONTEND": "noninteractive", "DEBIAN_PRIORITY": "critical", "APT_LISTCHANGES_FRONTEND": "none",
		"NEEDRESTART_MODE": "l", "NEEDRESTART_SUSPEND": "1", "UCF_FORCE_CONFFOLD": "1", "LC_ALL": "C",
	}
}

// Complaints joins apt's lines that begin with "E:", and the unmet dependencies that it prints before them.
// The solver of apt 3.1 and later gives its reasons on indented lines below its complaint.
func Complaints(output string) string {
	var said []string
	continues := false
	for line := range strings.Lines(output) {
		text, complaint := strings.CutPrefix(strings.TrimSpace(line), "E: ")
		if !strings.HasPrefix(line, " ") {
			continues = strings.HasPrefix(line, "The following packages have unmet dependencies") || complaint && strings.HasSuffix(text, ":")
		}
		if complaint || continues && strings.HasPrefix(line, " ") {
			said = lists.AppendNew(said, text)
		}
	}
	return strings.ReplaceAll(strings.Join(said, "; "), ":; ", ": ")
}

const (
	maxFailures    = 5
	maxScriptLines = 8
)

// dpkgStep is a line with which dpkg turns to a package: what follows it comes from that package's scripts.
var dpkgStep = lazy.Compile(`^(Setting up|Preparing to unpack|Unpacking|Removing|Processing triggers for) \S+ (\(.*\) )?\.\.\.$`)

// Failures are lines to append to an error: for each package that dpkg failed on, the last output of its script and dpkg's reason.
func Failures(output string) string {
	// apt runs dpkg on a terminal, so lines end in CR LF.
	lines := strings.FieldsFunc(output, func(c rune) bool { return c == '\n' || c == '\r' })
	var b strings.Builder
	for i, from, count := 0, 0, 0; i+1 < len(lines) && count < maxFailures; i++ {
		switch {
		case dpkgStep.MatchString(lines[i]):
			from = i + 1
		case strings.HasPrefix(lines[i], "dpkg: error processing "):
			for _, line := range lines[max(from, i-maxScriptLines):i] {
				b.WriteString("\n  saw: " + strings.TrimSpace(line))
			}
			b.WriteString("\n  saw: " + lines[i] + " " + strings.TrimSpace(lines[i+1]))
			i++
			from, count = i+1, count+1
		}
	}
	return b.String()
}

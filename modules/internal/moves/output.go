package moves

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Tail keeps the end of what a command printed.
type Tail struct{ kept []string }

func (l *Tail) Add(text string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimRight(line, "\r\n"); line != "" {
			l.kept = append(l.kept, line)
		}
	}
	const most = 200
	if over := len(l.kept) - most; over > 0 {
		l.kept = l.kept[over:]
	}
}

func (l *Tail) Text() []string { return l.kept }

var (
	logTime  = lazy.Compile(`^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d `)
	aborted  = lazy.Compile(`^migration aborted \(duration [0-9:]+\): `)
	problems = lazy.Compile(`^migration finished with problems`)
)

// Because finds in the log of a migration why it failed. Lines that only say that it did are left out, and so is what the
// node's QEMU has to say about everything.
func Because(lines []string) string {
	var causes, remote []string
	last := "no output"
	quoting := false // Proxmox VE logs a command that failed as "# command", then its output, then the error
	for _, line := range lines {
		line = logTime.ReplaceAllString(line, "")
		text, isError := strings.CutPrefix(line, "ERROR: ")
		text = aborted.ReplaceAllString(text, "")
		switch {
		case isError && !problems.MatchString(text) && !slices.Contains(causes, text):
			causes = append(causes, text)
		case (strings.HasPrefix(line, "can't migrate ") || strings.HasPrefix(line, "migration status error: failed - ")) && !slices.Contains(causes, line):
			causes = append(causes, line)
		case strings.HasPrefix(line, "[") && strings.Contains(line, "] ") && !strings.Contains(line, "] user config - ignore "):
			remote = append(remote, line)
		case quoting && !isError && !strings.HasPrefix(line, "# "):
			remote = append(remote, line)
		}
		quoting = strings.HasPrefix(line, "# ") || quoting && !isError
		if line != "migration aborted" && line != "migration problems" {
			last = line
		}
	}
	if len(causes) == 0 {
		return last
	}
	const most = 3
	if len(remote) > most {
		remote = remote[len(remote)-most:]
	}
	return strings.Join(append(causes, remote...), "; ")
}

func FirstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

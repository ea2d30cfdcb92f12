package report

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// InLab ends a heading or a question about the lab. "Lab" alone would not do: many a real cluster has that name.
const InLab = "in the simulated lab"

// where follows a heading. It is "" for real hosts.
func (l Look) where() string {
	if !l.Lab {
		return ""
	}
	return " " + l.paint(accent, InLab)
}

// labRemark follows a line that is no heading.
func (l Look) labRemark() string {
	if !l.Lab {
		return ""
	}
	return " " + l.paint(accent, "(simulated lab)")
}

var (
	// hostCommand is the beginning of a command that reaches hosts, after "pxrun ".
	hostCommand = lazy.Compile(`^(?:(?:apply|plan|rehearse|schedule|maintenance)(?: \w[\w./-]*)?|` +
		`status|drift|exec|release|resume)\b`)
	// decided matches the rest of a command that needs no flag. A run knows where it ran.
	decided = lazy.Compile(`^ [0-9A-Z]{26}\b|^.* --(?:lab|help)\b`)
)

// Advice adds --lab to the commands in a text about the lab, so that none reaches the real hosts when it is pasted.
// It is not for the texts of changes, or for what a command has printed.
func (l Look) Advice(text string) string {
	if !l.Lab {
		return text
	}
	parts := strings.Split(text, "pxrun ")
	for i, part := range parts[1:] {
		command := hostCommand.FindStringSubmatch(part)
		if command == nil {
			continue
		}
		if rest := part[len(command[0]):]; !decided.MatchString(rest) {
			parts[i+1] = command[0] + " --lab" + rest
		}
	}
	return strings.Join(parts, "pxrun ")
}

package report

import "github.com/pxrun/pxrun/internal/base/suggest"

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

// Advice completes the commands in a text, so that they reach the same site and the same hosts when they are pasted.
// It is not for the texts of changes, or for what a command has printed.
func (l Look) Advice(text string) string {
	flags := l.Place.Flags(true)
	if l.CommandFlags != nil {
		flags += l.CommandFlags()
	}
	if l.Lab {
		flags += " --lab"
	}
	text = suggest.Complete(text, flags)
	if l.WholeSite != nil {
		return l.WholeSite(text)
	}
	return text
}

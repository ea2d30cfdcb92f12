package boot

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// unreadPrefix starts the name of a finding about a program whose output is not understood.
const unreadPrefix = "unread:"

// withoutGuesses removes the findings that only follow from unread output.
func (s State) withoutGuesses(found []major.Finding) []major.Finding {
	return slices.DeleteFunc(found, func(f major.Finding) bool { return s.unread.Explains("", Problem("", f)) })
}

func (s State) unreadFindings() (f findings) {
	for _, u := range s.unread {
		kind := major.Decision
		if u.Weight == forms.Minor {
			kind = major.Note
		}
		f.add(kind, unreadPrefix+u.Subject(), u.Saw(), u.Remedy())
	}
	return f
}

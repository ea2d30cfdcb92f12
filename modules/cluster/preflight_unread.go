package cluster

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve/forms"
)

// withUnread adds a problem for each unread output of a node, and removes the problems that only follow from it.
func withUnread(found []problem, host string, unread forms.List) []problem {
	found = slices.DeleteFunc(found, func(p problem) bool { return p.check != forms.Check && unread.Explains(host, p.named()) })
	for _, u := range unread {
		found = append(found, problem{
			check: forms.Check, host: host, is: u.Problem(host), warn: u.Weight == forms.Minor,
			saw: u.Saw(), want: forms.Want, look: u.Look(), cure: u.Remedy(),
		})
	}
	return found
}

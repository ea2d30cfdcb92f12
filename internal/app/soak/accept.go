package soak

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

const argument = "accept_incidents"

// ParseAccepted reads the names of incidents from a runbook's arguments, which are NAME=VALUE. No name has a character that
// a list is written with.
func ParseAccepted(arguments []string) (names []string, err error) {
	punctuation := func(r rune) bool { return strings.ContainsRune("[]\", \t\n", r) }
	for _, a := range arguments {
		if name, list, _ := strings.Cut(a, "="); strings.TrimSpace(name) == argument {
			names = append(names, strings.FieldsFunc(list, punctuation)...)
		}
	}
	for _, name := range names {
		if err := incident.CheckName(name); err != nil {
			return nil, fmt.Errorf("%s: %w", argument, err)
		}
	}
	return names, nil
}

// Names are those of the incidents' problems.
func Names(all []incident.Incident) []string {
	return lists.Map(all, func(i incident.Incident) string { return i.Problem().Name() })
}

// Unaccepted leaves out the incidents that the policy excuses.
func Unaccepted(all []incident.Incident, policy checks.Policy) []incident.Incident {
	return lists.Filter(all, func(i incident.Incident) bool { return !policy.Allows(i.Problem()) })
}

// Details say what happened, when and where, which packages those nodes got, and where to look.
func Details(open []incident.Incident) []string {
	var got, looks []string
	for _, i := range open {
		if i.Node != "" && i.Kind != incident.Unread {
			got = lists.AppendNew(got, incident.Got(i.Node, i.Packages))
		}
		if i.Node != "" && i.Look != "" && len(looks) < 3 {
			looks = append(looks, "Check on "+i.Node+": "+i.Look)
		}
	}
	return slices.Concat(lists.Map(open, incident.Incident.Event), got, looks)
}

package soak

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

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

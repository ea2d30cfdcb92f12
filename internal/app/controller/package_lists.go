package controller

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// listRefresher returns the object that refreshes apt's package lists during planning, so that an upgrade finds the
// newest versions. It returns nil unless a person is starting an upgrade whose versions are still open. A resume, a
// saved plan and the tested versions of another cluster have fixed them already.
func (s *session) listRefresher() *packages.Refresher {
	r := s.req
	// A mere `pxrun plan` changes nothing, not even the lists. It has no journal, and no apply follows it.
	startedByPerson := r.beforeApply || (s.hasJournal && !r.unattended())
	versionsFixed := s.past != nil || r.Saved != nil || r.Tested != nil
	if !startedByPerson || versionsFixed || r.Rehearsal {
		return nil
	}
	upgrades := slices.ContainsFunc(s.book.Tasks(), func(t *engine.Task) bool {
		name := t.Module.Spec().Name
		return name == "upgrade" || name == "packages_download"
	})
	if !upgrades {
		return nil
	}
	return &packages.Refresher{Warn: s.warn}
}

// PlanManyToApply is PlanMany for a command that goes on to apply the plans, which may therefore refresh the package lists.
func (c *Controller) PlanManyToApply(ctx context.Context, parts []*Part, signals *Interrupts) error {
	for _, p := range parts {
		p.Request.beforeApply = true
	}
	return c.PlanMany(ctx, parts, signals)
}

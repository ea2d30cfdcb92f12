package controller

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// listRefresher returns the refresher of apt's package lists. It returns nil unless a person is starting an upgrade
// now.
func (s *session) listRefresher() *packages.Refresher {
	r := s.req
	typed := r.beforeApply || (s.recorded && !r.unattended())
	decided := s.past != nil || r.Saved != nil || r.Tested != nil
	if !typed || decided || r.Rehearsal {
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

// PlanManyToApply is PlanMany for a command that goes on to apply the plans.
func (c *Controller) PlanManyToApply(ctx context.Context, parts []*Part, signals *Interrupts) error {
	for _, p := range parts {
		p.Request.beforeApply = true
	}
	return c.PlanMany(ctx, parts, signals)
}

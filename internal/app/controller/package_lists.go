package controller

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// A person who starts an upgrade expects the newest versions, so pxrun refreshes apt's package lists while it plans that
// upgrade. A mere `pxrun plan` changes nothing, not even those lists.

// listRefresher returns the object that refreshes the lists, or nil if they must stay as they are.
func (s *session) listRefresher() *packages.Refresher {
	r := s.req
	isManualRun := s.hasJournal && !r.unattended() // Only a run has a journal.
	willBeApplied := isManualRun || r.beforeApply  // See PlanManyToApply.
	// A resume, a saved plan, and the packages that another cluster has tested each determine the versions already.
	versionsFixed := s.past != nil || r.Saved != nil || r.Tested != nil
	if !willBeApplied || versionsFixed || r.Rehearsal || !slices.ContainsFunc(s.book.Tasks(), needsNewestPackages) {
		return nil
	}
	return &packages.Refresher{Warn: s.warn}
}

func needsNewestPackages(t *engine.Task) bool {
	name := t.Module.Spec().Name
	return name == "upgrade" || name == "packages_download"
}

// PlanManyToApply is PlanMany for a command that goes on to apply the plans, which may therefore refresh the package lists.
func (c *Controller) PlanManyToApply(ctx context.Context, parts []*Part, signals *Interrupts) error {
	for _, p := range parts {
		p.Request.beforeApply = true
	}
	return c.PlanMany(ctx, parts, signals)
}

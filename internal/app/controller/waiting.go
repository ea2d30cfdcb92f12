package controller

import (
	"context"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/runbooks"
)

// These functions help `pxrun approve` to find the runs that wait for an answer, on this controller or on another one.

// SiteToAnswer returns the site whose hosts may have open questions: the one that r names, or else the one in the current
// folder. The document is nil if there is no such site. The returned request is r with that site's paths. No secret is read.
func (c *Controller) SiteToAnswer(ctx context.Context, r Request) (Request, *runbooks.Document) {
	named := len(r.Files) > 0
	if _, isSite := runbooks.Peek(r.Paths()); !named && !isSite {
		return r, nil
	}
	doc, problems, err := c.Read(ctx, r, WithoutSecrets)
	if err != nil || problems.HasErrors() {
		c.View.Warn("the site cannot be loaded, so its schedules and hosts were not checked for questions. See: pxrun validate")
		return r, nil
	}
	if named {
		return r, doc
	}
	mayHaveOtherControllers := len(doc.Site.Clusters) > 0 || len(doc.Schedules) > 0
	if !mayHaveOtherControllers { // the hosts are not worth a login that the user has not asked for
		return r, nil
	}
	if r.Lab != c.IsLabRunning(ctx, doc) { // somebody who works in a lab must not approve a real run by accident
		return r, nil
	}
	r.Files = r.Paths()
	return r, doc
}

// WaitingRuns lists the site's runs with an open question, as far as the state folder knows.
func (c *Controller) WaitingRuns(ctx context.Context, r Request) ([]string, error) {
	store, err := c.storeWithQuestions(ctx, r)
	if err != nil {
		return nil, err
	}
	return waitingRuns(store)
}

// PullOpenRuns copies the unfinished runs of other controllers into the state folder.
func (c *Controller) PullOpenRuns(ctx context.Context, r Request) error {
	return c.withConnectedSite(ctx, r, func(s *session) error {
		noFurtherRuns := matchRunIDs() // pullRecords always copies the unfinished runs
		return c.warnIfInconclusive(s.pullRecords(ctx, s.hostsWithRecords(), noFurtherRuns))
	})
}

func waitingRuns(store *journal.Store) (waiting []string, err error) {
	runs, err := store.List()
	for _, r := range runs {
		if _, waits := store.Waiting(r.ID); waits && store.InScope(r.ID) { // the scope excludes other sites' runs
			waiting = append(waiting, r.ID)
		}
	}
	return waiting, err
}

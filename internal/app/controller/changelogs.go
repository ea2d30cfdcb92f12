package controller

import (
	"cmp"
	"context"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve/changelog"
)

// Timeouts for fetching a changelog, in a command and in the background.
const (
	changelogTimeout           = 4 * time.Second
	backgroundChangelogTimeout = 15 * time.Second
)

// ChangelogView is a View that can show changelogs.
type ChangelogView interface {
	Changelogs(r changelog.Report) error
}

// UpdatesOf lists the package updates of a plan. Do not pass a saved plan, which lacks the versions.
func UpdatesOf(plan *engine.Plan) changelog.Updates {
	updates := changelog.Updates{}
	for _, t := range plan.Tasks {
		for _, h := range t.Hosts {
			for _, c := range h.Changes {
				updates.Add(cmp.Or(c.Host, h.Host), c.Impact.Packages)
			}
		}
	}
	return updates
}

// Changelogs asks the hosts of a site what some updates change.
func (c *Controller) Changelogs(ctx context.Context, r Request, updates changelog.Updates) (changelog.Report, error) {
	reader := changelog.NewReader(backgroundChangelogTimeout)
	err := c.withConnectedSite(ctx, r, func(s *session) error {
		reader.Read(ctx, updates, s.net.Conn)
		return nil
	})
	return reader.Report(c.Secrets.Redact), err
}

// showPlanChangelogs shows the changelogs of the plan's updates, if requested. PlanMany does this for several
// clusters.
func (s *session) showPlanChangelogs(ctx context.Context, plan *engine.Plan) error {
	if !s.req.Changelogs || s.req.inCombinedPlan {
		return nil
	}
	reader := changelog.NewReader(changelogTimeout)
	reader.Read(ctx, UpdatesOf(plan), s.net.Conn)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return s.c.showChangelogs(reader)
}

func (c *Controller) showChangelogs(reader *changelog.Reader) error {
	if v, ok := c.View.(ChangelogView); ok {
		return v.Changelogs(reader.Report(c.Secrets.Redact))
	}
	return nil
}

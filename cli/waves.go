package cli

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// inWaves calls upgrade if the runbook of the parts installs updates and the site has waves for that, and else plain.
// A temporary lab keeps nothing for the next command, so it has no soaks.
func (a *app) inWaves(
	ctx context.Context, c *controller.Controller, parts []*controller.Part,
	upgrade func(*scheduler.Upgrade) error, plain func() error,
) error {
	if !slices.ContainsFunc(parts, func(p *controller.Part) bool { return p.AtOnce > 0 }) { // none is in a wave
		return plain()
	}
	r := parts[0].Request
	doc, problems, err := c.Read(ctx, r, false)
	if err != nil {
		return err
	}
	book, found := lists.Find(doc.Runbooks, func(info runbooks.RunbookInfo) bool { return info.Name == r.Runbook })
	if !found && problems.HasErrors() {
		return controller.Check(c.View, problems)
	}
	if !book.InWaves {
		return plain()
	}
	if _, none := a.labIn(ctx, r.Paths()[0]); r.Lab && none != nil {
		a.note("soak times and the rounds of waves (groups of clusters) are skipped in a temporary lab. To test them, start a persistent lab: pxrun lab up --detach")
		return plain()
	}
	clusters := lists.Map(parts, func(p *controller.Part) string { return p.Request.Cluster })
	s, err := scheduler.Open(ctx, c, r)
	if err != nil {
		return err
	}
	u, err := s.NewRunbookUpgrade(r.Runbook, clusters, book.Clusters)
	if err == nil {
		err = upgrade(u)
	}
	return cmp.Or(err, s.Close())
}

package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/handback"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// HA ignores a guest while pxrun shuts it down. If the run and the node both die, no journal has an undo for that, but the cluster
// has a mark (package handback). `pxrun status` names such a guest, and `pxrun release` returns it to HA.

// findIgnoredGuests is not among the health checks, because the guest's own task is one way to repair it.
func (m *Monitor) findIgnoredGuests(ctx context.Context, s *monitoredSite, snapshot health.Snapshot, connect engine.Connect) (found []pve.Finding) {
	ctx, cancel := m.withTimeout(ctx)
	defer cancel()
	ignored, err := handback.Find(ctx, snapshot.HAState(), connect)
	if err != nil {
		found = append(found, pve.Finding{
			Severity: pve.Warning, Check: "records", Subject: "ignored", Saw: summary.Gist(transport.Explain(err)), Look: "ha-manager status",
		})
	}
	for _, g := range lists.Filter(ignored, func(g handback.Ignored) bool { return !g.Busy }) {
		f := pve.Finding{
			Severity: pve.Critical, Node: g.Node, Check: "ha", Fault: pve.HAProblem(g.SID()), Look: "ha-manager status",
			Saw:    fmt.Sprintf("HA ignores %s, because pxrun's work on that guest was interrupted", g.Guest),
			Remedy: "return the guest to HA: pxrun release " + g.Node + m.c.Hint(s.Request),
		}
		if g.Obstacle != nil {
			f.Remedy = summary.Gist(transport.Explain(g.Obstacle)) + ". Then " + f.Remedy
		} else if !g.Running {
			f.Saw += ". The guest is down"
		}
		found = append(found, f)
	}
	return found
}

// wasCutOffRecently reports whether a run may have left such a guest.
func (c *Controller) wasCutOffRecently(run journal.Info) bool {
	wasCutOff := run.State == journal.Interrupted || run.Status() == string(event.Cancelled)
	return wasCutOff && c.Now().Sub(run.Created) < asfound.Relevance
}

// IgnoredGuests lists these guests like the pending undos of journals. Without a site in r, it asks the sites of killed and interrupted runs.
func (c *Controller) IgnoredGuests(ctx context.Context, store *journal.Store, r Request) (pending []event.Pending, failed error) {
	if len(r.Files) > 0 {
		return c.ignoredGuestsOfSite(ctx, r)
	}
	store = c.ScopeUndos(store, r)
	runs, failed := store.List()
	var parts []siteUndos
	for _, run := range runs {
		if c.wasCutOffRecently(run) && store.InScope(run.ID) && !run.OldLab {
			parts = addSiteUndos(parts, r, run)
		}
	}
	for _, part := range lists.Filter(parts, func(p siteUndos) bool { return len(p.site.Files) > 0 }) {
		found, err := c.ignoredGuestsOfSite(ctx, r.withRecordedSite(part.site))
		pending, failed = append(pending, found...), errors.Join(failed, err)
	}
	return pending, failed
}

func (c *Controller) ignoredGuestsOfSite(ctx context.Context, r Request) (pending []event.Pending, err error) {
	err = c.withConnectedSite(ctx, r, func(s *session) error {
		ignored, err := s.readIgnoredGuests(ctx, func(string) bool { return true })
		for _, g := range lists.Filter(ignored, func(g handback.Ignored) bool { return !g.Busy }) {
			pending = append(pending, event.Pending{ID: g.Node + "/ignored/" + g.SID(), Since: g.Since, Undo: module.Undo{
				Host: g.Node, Summary: "resume HA for " + g.Guest.String(), State: "HA ignores " + g.Guest.String(),
			}})
		}
		return err
	})
	return pending, err
}

func (s *session) readIgnoredGuests(ctx context.Context, isSelected func(node string) bool) (all []handback.Ignored, failed error) {
	for _, cluster := range s.doc.Site.Clusters {
		if slices.ContainsFunc(cluster.Nodes, isSelected) {
			ignored, err := handback.Read(ctx, cluster.Nodes, s.net.Conn)
			all = append(all, lists.Filter(ignored, func(g handback.Ignored) bool { return isSelected(g.Node) })...)
			failed = errors.Join(failed, err)
		}
	}
	return all, failed
}

// returnIgnoredGuests returns the selected guests to HA. found says that there was one.
func (s *session) returnIgnoredGuests(ctx context.Context, store *journal.Store, selection Selection) (found bool, _ error) {
	if selection.Forget {
		return false, nil
	}
	runs := selection.runs(store)
	ignored, failed := s.readIgnoredGuests(ctx, func(node string) bool {
		return selection.All || slices.Contains(selection.RunsAndHosts, node) || s.isInClusterOfRuns(store, node, runs)
	})
	var requested []handback.Ignored
	for _, g := range ignored {
		if g.Busy {
			s.c.View.Info(fmt.Sprintf("%s: the shutdown of %s is still running, and will return the guest to HA", g.Node, g.Guest))
		} else if err := g.Restore(ctx, s.net.Conn); err != nil {
			failed = errors.Join(failed, fmt.Errorf("HA still ignores %s: %w", g.Guest, err))
		} else {
			requested = append(requested, g)
		}
	}
	for _, g := range requested {
		if err := s.awaitHA(ctx, g); err != nil {
			failed = errors.Join(failed, Fail(engine.ExitPartly, fmt.Errorf("%s is back under HA, but has not reached the state %s: %w", g.Guest, g.State, err)))
		} else {
			s.c.View.Info(fmt.Sprintf("%s: HA manages %s again, with the state %s", g.Node, g.Guest, g.State))
		}
	}
	return len(ignored) > 0 || failed != nil, failed
}

func (s *session) awaitHA(ctx context.Context, g handback.Ignored) error {
	waiting, done := context.WithTimeout(ctx, releaseWithin)
	defer done()
	for {
		err := g.Verify(ctx, s.net.Conn)
		if err == nil || errors.Is(err, handback.ErrFailed) || wait.Sleep(waiting, restartEvery) != nil {
			return err
		}
	}
}

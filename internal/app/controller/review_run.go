package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/explain"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/pve/guestpolicy"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// runProblems is a sink that collects the problems of a run.
type runProblems struct {
	runbook string
	// hidden are those that an old override argument has excused, by name.
	hidden  map[string]module.Reading
	refused []string
	// status is empty until the run has ended. whole says that this process ran all of the runbook.
	status          event.Status
	ranWholeRunbook bool
}

// Handle implements event.Sink.
func (p *runProblems) Handle(_ context.Context, e event.Event) error {
	switch b := e.Body.(type) {
	case module.Reading:
		if _, known := p.hidden[b.Problem]; b.Legacy && b.Problem != "" && !known {
			p.hidden[b.Problem] = b
		}
	case event.RunDone:
		p.status = b.Status
		for _, r := range b.Summary.Refused {
			if r.Problem != "" {
				p.refused = append(p.refused, r.Problem)
			}
		}
	}
	return nil
}

// Close implements event.Sink.
func (*runProblems) Close() error { return nil }

// hiddenProblems returns conditions for the problems that an override has hidden in a run, and clears the conditions
// of problems that are gone.
func (v review) hiddenProblems(ctx context.Context, run runProblems) (seen []schedule.Condition) {
	prefix := "problem " + run.runbook + " "
	for _, name := range slices.Sorted(maps.Keys(run.hidden)) {
		c := schedule.Condition{Name: prefix + name, Holds: true}
		if _, implied := run.hidden[checks.ClusterWide(name)]; !implied {
			c.News = v.hiddenNews(run.runbook, run.hidden[name])
		}
		seen = append(seen, c)
	}
	for _, name := range run.refused { // the run has reported these
		seen = append(seen, schedule.Condition{Name: prefix + name, Holds: true})
	}
	for _, name := range v.activeConditions(prefix) {
		if _, hidden := run.hidden[name]; hidden || slices.Contains(run.refused, name) {
			continue
		}
		// A run with nothing to do asks no gate, so its silence proves nothing.
		asked := run.ranWholeRunbook && run.status == event.Changed && !checks.Acceptance{Name: name}.SeenByStatus()
		if asked || v.isGone(ctx, name, v.req.Cluster) {
			seen = append(seen, schedule.Condition{Name: prefix + name})
		}
	}
	return seen
}

func (v review) hiddenNews(runbook string, r module.Reading) string {
	text := fmt.Sprintf("an old override hides the new problem %s\n%s\nRunbook %s did not stop for this problem, because of %s.\n"+
		"To do: fix the problem, and remove the override. Otherwise the override will also hide future problems.", r.Problem, r.Saw, runbook, r.Override)
	if checks.Validate(r.Problem) != nil || checks.RisksOutage(r.Problem) {
		return text
	}
	return text + "\nRisk: " + explain.Risk(r.Problem) + " To accept only this problem, write:\n" +
		v.c.AcceptBlocks(v.doc.Site, v.req.Cluster, r.Problem)
}

// afterRun clears the cluster's earlier failure in its wave, and reviews its acceptances and guest policies.
func (s *session) afterRun() {
	reached := slices.Contains([]event.Status{event.OK, event.Changed, event.Refused, event.Failed, event.Deferred}, s.problems.status)
	trial := s.req.Rehearsal || s.c.Sandboxed
	if !reached || trial || s.urgent || s.book.Cluster == nil {
		return
	}
	r := s.req
	r.Cluster = s.book.Cluster.Name
	s.problems.ranWholeRunbook = s.coversWholeRunbook() && s.past == nil
	if err := s.clearWaveFailure(context.Background()); err != nil {
		s.c.View.Warn("an earlier failure of this cluster may still block its wave (group of clusters): " + transport.Explain(err))
	}
	if !s.needsReview() {
		return
	}
	if err := s.c.reviewAfter(context.Background(), s.net, s.doc, r, s.problems); err != nil {
		s.c.View.Warn("accepted problems, overrides and guest policies were not checked: " + transport.Explain(err))
	}
}

// needsReview is false for runs that only configure something, and for sites with nothing to review.
func (s *session) needsReview() bool {
	cluster := s.book.Cluster.Name
	guarded := slices.ContainsFunc(s.book.Tasks(), func(t *engine.Task) bool {
		return t.Module.Spec().Purpose == module.Check || t.Module.Spec().Purpose == module.Procedure
	})
	if len(s.doc.Notifies) > 0 && (guarded || len(s.problems.hidden) > 0) {
		return true
	}
	confirms := slices.ContainsFunc(s.req.Accept, func(name string) bool { return strings.HasPrefix(name, guestpolicy.Check) })
	concerned := guarded || s.req.ArgumentsInFile || s.script != nil
	return confirms || (concerned && len(s.doc.GuestPolicies(cluster))+len(ReviewedAcceptances(s.doc, cluster)) > 0)
}

// clearWaveFailure records a successful run on the board, so that the cluster's earlier failure no longer blocks the
// waves.
func (s *session) clearWaveFailure(ctx context.Context) error {
	cluster := s.book.Cluster.Name
	o := schedule.Outcome{Firing: schedule.Firing{Run: s.run.ID(), StartedBy: s.c.Owner}, Status: s.problems.status}
	inWaves := slices.ContainsFunc(s.doc.Runbooks, func(info runbooks.RunbookInfo) bool { return info.Name == s.book.Name && info.InWaves })
	if !inWaves || !o.Succeeded() || !s.coversWholeRunbook() || s.req.Superseded != nil { // the scheduler settles its own runs
		return nil
	}
	names := []string{s.book.Name + "." + cluster}
	for _, sch := range s.doc.Schedules {
		if sch.Wave != nil && sch.Cluster == cluster && sch.Runbook == s.book.Name {
			names = append(names, sch.Name)
		}
	}
	store := s.c.Board(s.doc, s.net, cluster)
	defer store.Close()
	return store.Update(ctx, func(b *schedule.Board, now time.Time) error {
		for _, name := range names {
			b.Entry(name).Repair(o, now)
		}
		return nil
	})
}

// AcceptBlocks is the text for the site that accepts problems of a cluster.
func (c *Controller) AcceptBlocks(site *inventory.Site, cluster string, names ...string) string {
	in := remedy.Invocation{Today: c.Now()}
	if len(site.Clusters) > 1 {
		in.Cluster = cluster
	}
	return in.AcceptBlocks(names)
}

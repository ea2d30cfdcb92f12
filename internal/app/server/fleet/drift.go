package fleet

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/rights"
)

// comparison is the last one that a person has asked for. It is only in memory.
type comparison struct {
	busy   bool
	err    string
	states map[string]drift.State // by cluster; replaced, never modified
}

// driftOf gives what was read from the board, where it is stored without secrets.
func driftOf(cluster string, schedules []scheduleState) (all []Drift) {
	for _, s := range schedules {
		if s.Found != nil && s.Cluster == cluster {
			all = append(all, newDrift(s.Name, s.Runbook, *s.Found))
		}
	}
	return all
}

func newDrift(schedule, runbook string, found drift.State) Drift {
	d := Drift{
		Schedule: schedule, Runbook: runbook, Status: "ok", Summary: found.Summary(), Count: found.Count(), Checked: found.Checked,
		Complete: found.Complete, Differences: found.Differences, Unknown: found.Unknown, Caveats: found.Caveats,
		Findings: found.Findings, Access: found.Access,
	}
	if d.Count+len(d.Findings) > 0 {
		d.Status = "drift"
	} else if found.Unknowns > 0 {
		d.Status = "unknown"
	}
	return d
}

// Compare starts to compare a site's clusters with all its runbooks that declare a state, as pxrun drift does. The result is the
// Comparison of each cluster.
func (f *Fleet) Compare(person, siteName string) error {
	c, err := f.controllerFor(person)
	if err != nil {
		return err
	}
	s, err := f.sites.find(siteName)
	if err != nil {
		return err
	}
	if f.Runs(RunQuery{Site: siteName, Status: string(journal.Running)}).Total > 0 {
		return fail(ErrConflict, "site %s has a run in progress, whose changes would appear as drift; compare after the run has finished", siteName)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.compared.busy {
		return nil
	}
	s.compared.busy = f.spawn(func() {
		var found *drift.Report
		err := within(f.ctx, planWithin, func(ctx context.Context) (err error) {
			found, err = c.Drift(ctx, s.request, false, controller.NewInterrupts())
			return err
		})
		s.mu.Lock()
		defer s.mu.Unlock()
		s.compared = s.compared.after(s.info, redacted(f, found), f.explain(err), f.now())
		f.changes.notify()
		s.activity.notify() // the next reading has the findings
	})
	f.changes.notify()
	return nil
}

// after gives each cluster its part of a report, if one of its runbooks was compared. A failure leaves the last result.
func (c comparison) after(site Site, found *drift.Report, failure string, now time.Time) comparison {
	if failure != "" {
		return comparison{err: failure, states: c.states}
	}
	next := comparison{states: map[string]drift.State{}}
	for _, book := range site.Runbooks {
		if !slices.Contains(found.Runbooks, book.Name) {
			continue
		}
		clusters := book.Clusters
		if clusters == nil {
			clusters = []string{book.Cluster}
		}
		for _, name := range clusters {
			own := drift.Report{
				Access:      lists.Filter(found.Access, func(r rights.Right) bool { return r.Cluster == name }),
				Differences: slices.DeleteFunc(slices.Clone(found.Differences), func(d drift.Difference) bool { return d.Cluster != name }),
				Findings:    slices.DeleteFunc(slices.Clone(found.Findings), func(f finding.Finding) bool { return f.Cluster != name }),
				Unknown:     slices.DeleteFunc(slices.Clone(found.Unknown), func(u drift.Unknown) bool { return u.Cluster != name }),
			}
			next.states[name], _ = c.states[name].Next(&own, now)
		}
	}
	return next
}

// of is nil before the first comparison.
func (c comparison) of(cluster string) *Comparison {
	v := Comparison{Busy: c.busy, Error: c.err}
	switch state, known := c.states[cluster]; {
	case known:
		v.Drift = new(newDrift("", "", state))
	case c.states != nil && v.Error == "":
		v.Error = "no runbook declares the desired state of cluster " + cluster
	case v == Comparison{}:
		return nil
	}
	return &v
}

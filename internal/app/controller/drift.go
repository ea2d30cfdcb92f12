package controller

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/runbooks"
)

// Drift is a difference between the hosts and the site's files. `pxrun drift` finds it by planning runbooks without
// applying them: each planned change is a difference. With --undeclared, it also lists the objects that no task declares.
//
// One session can load a runbook for only one cluster. Drift first tries a single session (DriftOfOne). If a runbook has
// several clusters, it checks each cluster separately and joins the reports (driftOfEachCluster).

// Drift compares the hosts with a runbook or, if none is named, with all that declare a state. undeclared adds the objects
// that no task declares. It takes no lease and writes nothing.
func (c *Controller) Drift(ctx context.Context, r Request, undeclared bool, signals *Interrupts) (*drift.Report, error) {
	report, err := c.DriftOfOne(ctx, r, undeclared, signals)
	if several, ok := errors.AsType[*SeveralError](err); ok {
		return c.driftOfEachCluster(ctx, r, undeclared, several)
	}
	return report, err
}

// driftOfEachCluster splits the request into one part for each cluster. A part that fails is reported as unknown.
func (c *Controller) driftOfEachCluster(ctx context.Context, r Request, undeclared bool, several *SeveralError) (*drift.Report, error) {
	own := *c // a copy, because DriftMany modifies its controller
	parts, err := own.Parts(ctx, r, Split{Drift: true, Undeclared: undeclared, After: several})
	if err == nil {
		err = own.DriftMany(ctx, parts, undeclared)
	}
	if err != nil {
		return nil, err
	}
	report := &drift.Report{Time: c.Now()}
	for _, p := range parts {
		if p.Err != nil {
			report.AddUnknown(drift.Place{Cluster: p.Request.Cluster}, p.Err, c.Secrets.Redact)
		} else if p.Drift != nil {
			report.Join(p.Drift)
		}
	}
	return report, nil
}

// DriftOfOne is Drift, but returns a *SeveralError where a runbook has to be loaded for each of its clusters.
func (c *Controller) DriftOfOne(ctx context.Context, r Request, undeclared bool, signals *Interrupts) (_ *drift.Report, err error) {
	if len(r.Arguments) > 0 && r.Runbook == "" {
		return nil, Invalid("--arg requires a runbook name: pxrun drift RUNBOOK --arg NAME=VALUE")
	}
	if len(r.Only) > 0 && undeclared {
		return nil, Invalid("--undeclared needs all tasks, so it cannot be combined with --only")
	}
	report := &drift.Report{Time: c.Now()}
	toPlan, leftOut, err := c.chooseDriftRunbooks(ctx, r, undeclared)
	if err != nil {
		return nil, err
	}
	report.LeftOut = leftOut

	s, err := c.connectForDrift(ctx, r, toPlan, signals)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.net.Close()) }()

	// While they plan, the modules note their findings about guests' devices in this collector.
	devices := &finding.Devices{OfAllGuests: undeclared}
	ctx = finding.WithDevices(ctx, devices)
	all, err := s.compareRunbooks(ctx, toPlan, report)
	if err != nil {
		return nil, err
	}
	report.Devices = lists.Map(devices.List(), c.Secrets.Redact)
	if undeclared {
		s.findUndeclared(ctx, report, all)
	} else if report.Tasks == 0 && len(report.Unknown) == 0 && !slices.ContainsFunc(all, skipsOfflineNodes) {
		return nil, Invalid("no task of %s declares a desired state, so nothing was compared", strings.Join(report.Runbooks, ", "))
	}
	if ctx.Err() != nil {
		return nil, Exit(engine.ExitInterrupted)
	}
	return report, nil
}

// connectForDrift loads the site, checks the user's selection of guests, tags and hosts, and connects.
func (c *Controller) connectForDrift(ctx context.Context, r Request, toPlan []string, signals *Interrupts) (_ *session, err error) {
	r.SecretsOf = toPlan // Read only the secrets of these runbooks.
	if len(r.Only) > 0 {
		r.Runbook = toPlan[0] // --only selects tasks of one runbook, which chooseDriftRunbooks lists first
	}
	r.keptSecrets = &runbooks.KeptSecrets{}
	s := &session{c: c, req: r, signals: signals, comparedRunbooks: toPlan}
	if r.Runbook != "" {
		s.comparedRunbooks = []string{r.Runbook} // The others are planned only to learn which objects they declare.
	}
	if s.doc, err = c.Load(ctx, r, WithSecrets); err != nil {
		return nil, err
	}
	if err := s.selectGuests(ctx, toPlan...); err != nil {
		return nil, err
	}
	if err := checkTagsOf(s.doc, toPlan, slices.Concat(r.Tags, r.SkipTags)); err != nil {
		return nil, err
	}
	if err := s.limitTo(r.Limit); err != nil {
		return nil, err
	}
	s.net, err = c.Connect(ctx, s.doc, r, c.View.Warn)
	return s, err
}

func skipsOfflineNodes(p drift.Planned) bool { return p.Plan != nil && len(p.Plan.Offline) > 0 }

// compareRunbooks plans the runbooks named in toPlan, and adds their differences to report. Its result is for findUndeclared,
// and also has the unplanned runbooks that may concern the cluster, since those may declare objects too.
func (s *session) compareRunbooks(ctx context.Context, toPlan []string, report *drift.Report) (all []drift.Planned, err error) {
	for _, info := range s.doc.Runbooks {
		isPlanned := slices.Contains(toPlan, info.Name)
		isForOtherCluster := s.req.splitByCluster && info.Cluster != "" && info.Cluster != s.req.Cluster
		if isForOtherCluster && !isPlanned {
			continue
		}
		if isComparedWithinAnother(s.doc, info) && info.Name != s.req.Runbook { // Another runbook calls it, and so covers its tasks.
			continue
		}
		book, _ := s.doc.Runbook(info.Name)
		if book == nil { // it needs an argument, so its tasks are not known
			book = &engine.Runbook{Name: info.Name}
			book.Cluster, _ = s.doc.Site.Cluster(info.Cluster)
		}
		p := drift.Planned{Runbook: book}
		if isPlanned {
			if book, err = s.req.selectTasks(book); err != nil {
				return nil, err
			}
			if p.Plan, err = s.planToCompare(ctx, book); err != nil {
				return nil, err
			}
			if slices.Contains(s.comparedRunbooks, info.Name) {
				report.Compare(p, s.c.Secrets.Redact)
			}
		}
		all = append(all, p)
	}
	return all, nil
}

// planToCompare plans one runbook on an engine of its own, whose events are neither shown nor recorded.
func (s *session) planToCompare(ctx context.Context, book *engine.Runbook) (*engine.Plan, error) {
	s.book = book
	bus := event.NewBus(event.BusConfig{Now: s.c.Now, Redact: s.c.Secrets.Redact})
	s.startEngine(engine.Config{Command: "plan", Compare: true, Dial: s.net.Dial}, bus, s.signals)
	plan, err := s.plan(ctx)
	return plan, errors.Join(err, s.engine.Close(), bus.Close())
}

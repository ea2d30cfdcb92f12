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
// applying them. Here Request.SecretsOf has two uses: it lists the runbooks to plan, and limits the secrets that are
// read to those runbooks.

// Drift compares the hosts with a runbook or, if none is named, with all that declare a state. undeclared adds the objects
// that no task declares. It takes no lease and writes nothing.
func (c *Controller) Drift(ctx context.Context, r Request, undeclared bool, signals *Interrupts) (*drift.Report, error) {
	report, err := c.DriftOfOne(ctx, r, undeclared, signals)
	several, ok := errors.AsType[*SeveralError](err)
	if !ok {
		return report, err
	}
	own := *c // a copy, because DriftMany sets Loads
	parts, err := own.Parts(ctx, r, Split{Drift: true, Undeclared: undeclared, After: several})
	if err == nil {
		err = own.DriftMany(ctx, parts, undeclared)
	}
	if err != nil {
		return nil, err
	}
	report = &drift.Report{Time: c.Now()}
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
	if r.SecretsOf, report.LeftOut, err = c.driftRunbooks(ctx, r, undeclared); err != nil {
		return nil, err
	}
	if len(r.Only) > 0 {
		r.Runbook = r.SecretsOf[0] // --only selects tasks of one runbook, which driftRunbooks lists first
	}
	r.keptSecrets = &runbooks.KeptSecrets{}
	s := &session{c: c, req: r, signals: signals, driftRunbooks: r.SecretsOf}
	if r.Runbook != "" {
		s.driftRunbooks = []string{r.Runbook}
	}
	if s.doc, err = c.Load(ctx, r, true); err != nil {
		return nil, err
	}
	if err := s.selectGuests(ctx, r.SecretsOf...); err != nil {
		return nil, err
	}
	if err := checkTagsOf(s.doc, r.SecretsOf, slices.Concat(r.Tags, r.SkipTags)); err != nil {
		return nil, err
	}
	if err := s.limitTo(r.Limit); err != nil {
		return nil, err
	}
	if s.net, err = c.Connect(ctx, s.doc, r, c.View.Warn); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.net.Close()) }()
	devices := &finding.Devices{OfAllGuests: undeclared}
	ctx = finding.WithDevices(ctx, devices)
	all, err := s.compareRunbooks(ctx, report)
	if err != nil {
		return nil, err
	}
	report.Devices = lists.Map(devices.List(), c.Secrets.Redact)
	if undeclared {
		s.findUndeclared(ctx, report, all)
	} else if report.Tasks == 0 && len(report.Unknown) == 0 && !slices.ContainsFunc(all, skipsNodes) {
		return nil, Invalid("no task of %s declares a desired state, so nothing was compared", strings.Join(report.Runbooks, ", "))
	}
	if ctx.Err() != nil {
		return nil, Exit(engine.ExitInterrupted)
	}
	return report, nil
}

func skipsNodes(p drift.Planned) bool { return p.Plan != nil && len(p.Plan.Offline) > 0 }

// compareRunbooks plans the runbooks in Request.SecretsOf and adds their differences to report. It returns the site's
// runbooks, planned or not, except those that are compared as part of another runbook.
func (s *session) compareRunbooks(ctx context.Context, report *drift.Report) (all []drift.Planned, err error) {
	for _, info := range s.doc.Runbooks {
		// Only findUndeclared asks for runbooks that are not planned, and only for those that may concern its cluster.
		toPlan := slices.Contains(s.req.SecretsOf, info.Name)
		elsewhere := s.req.splitByCluster && info.Cluster != "" && info.Cluster != s.req.Cluster
		if elsewhere && !toPlan {
			continue
		}
		if isPart(s.doc, info) && info.Name != s.req.Runbook {
			continue
		}
		book, _ := s.doc.Runbook(info.Name)
		if book == nil { // it needs an argument, so its tasks are not known
			book = &engine.Runbook{Name: info.Name}
			book.Cluster, _ = s.doc.Site.Cluster(info.Cluster)
		}
		p := drift.Planned{Runbook: book}
		if toPlan {
			if book, err = s.req.selectTasks(book); err != nil {
				return nil, err
			}
			if p.Plan, err = s.planToCompare(ctx, book); err != nil {
				return nil, err
			}
			// If a runbook is named, the others are planned only to learn which objects they declare.
			if s.req.Runbook == "" || s.req.Runbook == info.Name {
				report.Compare(p, s.c.Secrets.Redact)
			}
		}
		all = append(all, p)
	}
	return all, nil
}

func (s *session) planToCompare(ctx context.Context, book *engine.Runbook) (*engine.Plan, error) {
	s.book = book
	bus := event.NewBus(event.BusConfig{Now: s.c.Now, Redact: s.c.Secrets.Redact})
	s.startEngine(engine.Config{Command: "plan", Compare: true, Dial: s.net.Dial}, bus, s.signals)
	plan, err := s.plan(ctx)
	return plan, errors.Join(err, s.engine.Close(), bus.Close())
}

package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/existing"
	"github.com/pxrun/pxrun/internal/pve/presence"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/sourcegraph/conc/iter"
	"github.com/zclconf/go-cty/cty"
)

// Drift compares the hosts with a runbook or, if none is named, with all that declare a state. undeclared adds the objects
// that no task declares. It takes no lease and writes nothing.
func (c *Controller) Drift(ctx context.Context, r Request, undeclared bool, signals *Interrupts) (*drift.Report, error) {
	report, err := c.DriftOfOne(ctx, r, undeclared, signals)
	several, ok := errors.AsType[*SeveralError](err)
	if !ok {
		return report, err
	}
	own := *c // for its Loads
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
		r.Runbook = r.SecretsOf[0]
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

// driftRunbooks names the runbooks to plan, and says why others are left out. It reads no secret.
func (c *Controller) driftRunbooks(ctx context.Context, r Request, undeclared bool) (names, leftOut []string, err error) {
	doc, problems, err := c.Read(ctx, r, false)
	if err != nil {
		return nil, nil, err
	}
	if problems.HasErrors() {
		return nil, nil, c.showProblems(problems)
	}
	names, cluster := []string{}, r.Cluster
	if r.Runbook != "" || len(r.Only) > 0 {
		book, err := c.chooseRunbook(doc, r.Runbook)
		if err != nil {
			return nil, nil, err
		}
		if doc.ScriptOf(book.Name) != nil {
			return nil, nil, Invalid("runbook %q is a script, so it declares no desired state to compare.\nTo see what it would change: pxrun plan %[1]s", book.Name)
		}
		if err := requireSingleCluster(doc, book.Name, r.Cluster); err != nil {
			return nil, nil, err
		}
		if names = append(names, book.Name); !undeclared || book.Cluster == nil {
			return names, nil, nil
		}
		cluster = book.Cluster.Name // the other runbooks of the cluster declare objects too
	}
	for _, info := range doc.Runbooks {
		whole := r.Runbook == "" && !r.splitByCluster // all of the site
		elsewhere := !whole && !slices.Contains(clustersOfRunbook(info), cluster)
		if info.BuiltIn || info.Name == r.Runbook || elsewhere || isPart(doc, info) {
			continue
		}
		if why := whyExcludedFromDrift(doc, info); why == "" {
			if len(info.Clusters) > 1 && (whole || info.Cluster != cluster) {
				return nil, nil, Fail(engine.ExitInvalid, &SeveralError{info.Name, info.Clusters, doc})
			}
			names = append(names, info.Name)
		} else if r.Runbook == "" {
			leftOut = append(leftOut, fmt.Sprintf("runbook %s: %s", info.Name, why))
		}
	}
	if len(names) == 0 && (!undeclared || len(doc.Site.Clusters) == 0) {
		lines := slices.Concat([]string{"the files have no runbook to compare the cluster with."}, leftOut)
		return nil, nil, Invalid("%s\nSpecify a runbook, or create one from the cluster: pxrun import root@NODE", strings.Join(lines, "\n  "))
	}
	return names, leftOut, nil
}

// isPart reports whether a runbook is compared as a task of another one, so that its differences would be listed twice.
func isPart(doc *runbooks.Document, part runbooks.RunbookInfo) bool {
	return len(part.Arguments) == 0 && part.Cluster != "" && slices.ContainsFunc(doc.Runbooks, func(whole runbooks.RunbookInfo) bool {
		return whole.Cluster == part.Cluster && slices.Contains(whole.Uses, part.Name) && whyExcludedFromDrift(doc, whole) == ""
	})
}

// whyExcludedFromDrift returns the reason why a drift check skips a runbook that the user has not named, or "".
func whyExcludedFromDrift(doc *runbooks.Document, info runbooks.RunbookInfo) string {
	if doc.ScriptOf(info.Name) != nil {
		return "it is a script"
	}
	if info.Drift != nil && !*info.Drift {
		return "it sets drift = false"
	}
	for _, a := range info.Arguments {
		if a.Default == cty.NilVal {
			return "it needs the argument " + a.Name
		}
	}
	if book, _ := doc.Runbook(info.Name); info.Drift == nil && drift.Procedure(book) != "" {
		return fmt.Sprintf("it is a procedure (%s)", drift.Procedure(book))
	}
	return ""
}

// checkTagsOf refuses a tag that none of the runbooks has.
func checkTagsOf(doc *runbooks.Document, names, tags []string) error {
	for _, tag := range tags {
		if len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return checkTags(doc, name, []string{tag}) == nil }) {
			return checkTags(doc, names[0], []string{tag})
		}
	}
	return nil
}

// compareRunbooks plans the runbooks in Request.SecretsOf and adds their differences to report. It returns the site's
// runbooks, planned or not, except those that are compared as part of another runbook.
func (s *session) compareRunbooks(ctx context.Context, report *drift.Report) (all []drift.Planned, err error) {
	for _, info := range s.doc.Runbooks {
		// Only findUndeclared asks for runbooks that are not planned, and only for those that may concern its cluster.
		elsewhere := s.req.splitByCluster && info.Cluster != "" && info.Cluster != s.req.Cluster
		if elsewhere && !slices.Contains(s.req.SecretsOf, info.Name) {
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
		if slices.Contains(s.req.SecretsOf, info.Name) {
			if book, err = s.req.selectTasks(book); err != nil {
				return nil, err
			}
			if p.Plan, err = s.planToCompare(ctx, book); err != nil {
				return nil, err
			}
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

// findUndeclared reports the objects that no task declares, in the named runbook's cluster or in all clusters.
func (s *session) findUndeclared(ctx context.Context, report *drift.Report, all []drift.Planned) {
	clusters := s.doc.Site.Clusters
	if book, _ := s.doc.Runbook(s.req.Runbook); book != nil && book.Cluster != nil {
		clusters = []*inventory.Cluster{book.Cluster}
	} else if s.req.splitByCluster {
		clusters = slices.DeleteFunc(slices.Clone(clusters), func(c *inventory.Cluster) bool { return c.Name != s.req.Cluster })
	}
	for _, cluster := range clusters {
		names := slices.DeleteFunc(slices.Clone(cluster.Nodes), func(name string) bool {
			return len(s.req.Limit) > 0 && !slices.Contains(s.req.Limit, name)
		})
		conns := make([]transport.Conn, len(names))
		errs := make([]error, len(names))
		iter.Iterator[string]{MaxGoroutines: len(names)}.ForEachIdx(names, func(i int, name *string) {
			conns[i], errs[i] = s.quorateConn(ctx, *name)
		})
		var nodes []existing.Node
		reached := map[string]transport.Conn{}
		for i, name := range names {
			if why, skipped := s.excuseOffline(ctx, cluster, name, errs[i]); skipped {
				report.SkipOffline(name, s.c.Secrets.Redact(why.Text))
				continue
			}
			if errs[i] != nil {
				report.AddUnknown(drift.Place{Cluster: cluster.Name, Host: name}, errs[i], s.c.Secrets.Redact)
				continue
			}
			nodes = append(nodes, existing.Node{Name: name, Conn: conns[i]})
			reached[name] = conns[i]
		}
		everything := func(rights.Surveyor) bool { return true }
		report.Access = rights.List(report.Access, s.surveyAccess(ctx, reached, s.driftRunbooks, everything))
		report.AddUndeclared(cluster.Name, all, existing.All(ctx, s.c.Modules.All(), nodes), s.c.Secrets.Redact)
	}
}

// excuseOffline returns the acceptance of a node that could not be read because it is off.
func (s *session) excuseOffline(ctx context.Context, cluster *inventory.Cluster, node string, failure error) (checks.Excuse, bool) {
	why, accepted := checks.PolicyOf(s.acceptances(), cluster.Name).Excuses(pve.OfflineProblem(node))
	if _, silent := errors.AsType[*transport.UnreachableError](failure); !silent || !accepted {
		return why, false
	}
	return why, len(presence.FindOffline(ctx, cluster.Nodes, []string{node}, s.net.Conn)) > 0
}

// quorateConn refuses a node whose copy of /etc/pve may be old or missing.
func (s *session) quorateConn(ctx context.Context, node string) (transport.Conn, error) {
	conn, err := s.net.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	read := transport.Command{Argv: []string{"timeout", "10", "cat", "/etc/pve/.members"}, Timeout: 30 * time.Second}
	switch r, err := conn.Run(ctx, read); {
	case err != nil:
		return nil, err
	case r.Exit != 0:
		return nil, fmt.Errorf("%s: %w", node, r.Err(read))
	case strings.Contains(string(r.Stdout), `"quorate": 0`):
		return nil, fmt.Errorf("%s has no quorum", node)
	}
	return conn, nil
}

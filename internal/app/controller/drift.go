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

// Drift is a difference between the hosts and the site's files. `pxrun drift` finds it by planning the runbooks that declare a
// desired state, which scripts and procedures such as upgrades do not. With --undeclared, it also lists the objects that no task
// declares. Beside a named runbook, it then needs the other runbooks of the same cluster.
//
// One session can load a runbook for only one cluster. Drift first tries a single session (DriftOfOne), and otherwise checks each
// cluster separately (driftOfEachCluster).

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
	s.setRunbook(book)
	bus := event.NewBus(event.BusConfig{Now: s.c.Now, Redact: s.c.Secrets.Redact})
	s.startEngine(engine.Config{Command: "plan", Compare: true, Dial: s.net.Dial}, bus, s.signals)
	plan, err := s.plan(ctx)
	return plan, errors.Join(err, s.engine.Close(), bus.Close())
}

// chooseDriftRunbooks names the runbooks to plan, and says why others are left out. It reads no secret.
func (c *Controller) chooseDriftRunbooks(ctx context.Context, r Request, undeclared bool) (names, leftOut []string, err error) {
	doc, err := c.loadWithoutWarnings(ctx, r, WithoutSecrets)
	if err != nil {
		return nil, nil, err
	}
	names = []string{} // To the caller, nil would mean all runbooks.
	cluster := r.Cluster
	if r.Runbook != "" || len(r.Only) > 0 {
		book, err := c.namedDriftRunbook(doc, r)
		if err != nil {
			return nil, nil, err
		}
		names = append(names, book.Name)
		if !undeclared || book.Cluster == nil {
			return names, nil, nil
		}
		cluster = book.Cluster.Name
	}
	others, leftOut, err := otherDriftRunbooks(doc, r, cluster)
	if err != nil {
		return nil, nil, err
	}
	names = append(names, others...)
	listsUndeclared := undeclared && len(doc.Site.Clusters) > 0 // this needs no runbook
	if len(names) == 0 && !listsUndeclared {
		lines := slices.Concat([]string{"the files have no runbook to compare the cluster with."}, leftOut)
		return nil, nil, Invalid("%s\nSpecify a runbook, or create one from the cluster: pxrun import root@NODE", strings.Join(lines, "\n  "))
	}
	return names, leftOut, nil
}

// namedDriftRunbook returns the runbook that the user has chosen, if it can be compared.
func (c *Controller) namedDriftRunbook(doc *runbooks.Document, r Request) (*engine.Runbook, error) {
	book, err := c.chooseRunbook(doc, r.Runbook)
	if err != nil {
		return nil, err
	}
	if doc.ScriptOf(book.Name) != nil {
		return nil, Invalid("runbook %q is a script, so it declares no desired state to compare.\n"+
			"To see what it would change: pxrun plan %[1]s", book.Name)
	}
	return book, requireSingleCluster(doc, book.Name, r.Cluster)
}

// otherDriftRunbooks lists the runbooks that declare a state, except the one that the user has named.
//
// A runbook may be declared for several clusters (info.Clusters), but one load of the site builds it for only one of them
// (info.Cluster). If that is not enough, the result is a SeveralError. It tells the command to split the request, and to
// call again for each cluster.
func otherDriftRunbooks(doc *runbooks.Document, r Request, cluster string) (names, leftOut []string, err error) {
	checksAllClusters := r.Runbook == "" && !r.splitByCluster
	for _, info := range doc.Runbooks {
		if !checksAllClusters && !slices.Contains(clustersOfRunbook(info), cluster) {
			continue
		}
		if info.BuiltIn || info.Name == r.Runbook || isComparedWithinAnother(doc, info) {
			continue
		}
		if why := whyExcludedFromDrift(doc, info); why != "" {
			if r.Runbook == "" { // A user who names a runbook needs no explanation for the others.
				leftOut = append(leftOut, fmt.Sprintf("runbook %s: %s", info.Name, why))
			}
			continue
		}
		needsAnotherLoad := checksAllClusters || info.Cluster != cluster
		if len(info.Clusters) > 1 && needsAnotherLoad {
			return nil, nil, Fail(engine.ExitInvalid, &SeveralError{info.Name, info.Clusters, doc})
		}
		names = append(names, info.Name)
	}
	return names, leftOut, nil
}

// isComparedWithinAnother reports whether another runbook uses part as a task, so that its differences would be listed twice.
func isComparedWithinAnother(doc *runbooks.Document, part runbooks.RunbookInfo) bool {
	if len(part.Arguments) > 0 || part.Cluster == "" { // as a task, it may get other arguments or hosts
		return false
	}
	return slices.ContainsFunc(doc.Runbooks, func(whole runbooks.RunbookInfo) bool {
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

// findUndeclared adds the undeclared objects to a report. declared has the plans of the site's runbooks.
func (s *session) findUndeclared(ctx context.Context, report *drift.Report, declared []drift.Planned) {
	for _, cluster := range s.clustersToSearchForUndeclared() {
		nodes := s.connectForListing(ctx, report, cluster)
		report.Access = rights.List(report.Access, s.listAllAccessRights(ctx, nodes))
		objects := existing.All(ctx, s.c.Modules.All(), nodes)
		report.AddUndeclared(cluster.Name, declared, objects, s.c.Secrets.Redact)
	}
}

func (s *session) clustersToSearchForUndeclared() []*inventory.Cluster {
	all := s.doc.Site.Clusters
	if named, _ := s.doc.Runbook(s.req.Runbook); named != nil && named.Cluster != nil {
		return []*inventory.Cluster{named.Cluster}
	}
	if s.req.splitByCluster { // The command makes a separate request for each cluster.
		return lists.Filter(all, func(c *inventory.Cluster) bool { return c.Name == s.req.Cluster })
	}
	return all
}

// connectForListing connects in parallel to the nodes that --limit allows. It returns the usable nodes, and notes the others
// in the report.
func (s *session) connectForListing(ctx context.Context, report *drift.Report, cluster *inventory.Cluster) (usable []existing.Node) {
	names := lists.Filter(cluster.Nodes, func(name string) bool { return len(s.req.Limit) == 0 || slices.Contains(s.req.Limit, name) })
	conns := make([]transport.Conn, len(names))
	errs := make([]error, len(names))
	iter.Iterator[string]{MaxGoroutines: len(names)}.ForEachIdx(names, func(i int, name *string) {
		conns[i], errs[i] = s.quorateConn(ctx, *name)
	})
	for i, name := range names {
		excuse, isExcused := s.excuseOffline(ctx, cluster, name, errs[i])
		switch {
		case isExcused:
			report.SkipOffline(name, s.c.Secrets.Redact(excuse.Text))
		case errs[i] != nil:
			report.AddUnknown(drift.Place{Cluster: cluster.Name, Host: name}, errs[i], s.c.Secrets.Redact)
		default:
			usable = append(usable, existing.Node{Name: name, Conn: conns[i]})
		}
	}
	return usable
}

// quorateConn connects to a node. It fails if the node's copy of /etc/pve may be old or missing.
func (s *session) quorateConn(ctx context.Context, node string) (transport.Conn, error) {
	conn, err := s.net.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	read := transport.Command{Argv: []string{"timeout", "10", "cat", string(pve.MembersFile)}, Timeout: 30 * time.Second}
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

// excuseOffline reports whether a failure to connect can be ignored: the node is switched off, and the user has accepted that.
func (s *session) excuseOffline(ctx context.Context, cluster *inventory.Cluster, node string, failure error) (checks.Excuse, bool) {
	why, accepted := checks.PolicyOf(s.acceptances(), cluster.Name).Excuses(pve.OfflineProblem(node))
	if _, silent := errors.AsType[*transport.UnreachableError](failure); !silent || !accepted {
		return why, false
	}
	return why, len(presence.FindOffline(ctx, cluster.Nodes, []string{node}, s.net.Conn)) > 0
}

// listAllAccessRights surveys who has access to the nodes. It includes the kinds of access that the site does not manage.
func (s *session) listAllAccessRights(ctx context.Context, nodes []existing.Node) []rights.Right {
	conns := map[string]transport.Conn{}
	for _, node := range nodes {
		conns[node.Name] = node.Conn
	}
	everyKind := func(rights.Surveyor) bool { return true }
	return s.surveyAccess(ctx, conns, s.comparedRunbooks, everyKind)
}

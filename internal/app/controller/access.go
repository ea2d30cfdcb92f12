package controller

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc/iter"
)

// A plan also lists undeclared access: rights that exist on the hosts although no task declares them, such as a
// forgotten SSH key. The search for such rights is a survey. Each module that can revoke one kind of access implements
// rights.Surveyor.

const (
	surveyWithin  = time.Minute
	surveysAtOnce = 32
)

// undeclaredAccess surveys the hosts that a plan has reached, in two cases:
//
//   - If the runbook manages access, all of these hosts are surveyed.
//   - In a drift check of any other runbook, the Proxmox VE nodes among them are surveyed.
func (s *session) undeclaredAccess(ctx context.Context, plan *engine.Plan) []rights.Right {
	info := runbookInfo(s.doc, s.book.Name)
	isManagedByPlan := func(kind rights.Surveyor) bool { return s.planGrantsAccess(plan, kind) }
	managesAccess := slices.ContainsFunc(s.c.Modules.All(), func(m module.Module) bool {
		kind, ok := m.NewArgs().(rights.Surveyor)
		return ok && isManagedByPlan(kind)
	})
	isDriftCheck := s.comparedRunbooks != nil
	if info.BuiltIn || s.req.Rehearsal || (!managesAccess && !isDriftCheck) {
		return nil
	}
	conns := map[string]transport.Conn{}
	for _, host := range s.doc.Site.Hosts {
		conn, reached := s.dialed.Load(host.Name)
		selected := len(s.req.Limit) == 0 || slices.Contains(s.req.Limit, host.Name)
		isNode := host.Node != nil
		if reached && selected && (managesAccess || isNode) {
			conns[host.Name], _ = conn.(transport.Conn)
		}
	}
	return s.surveyAccess(ctx, conns, append([]string{s.book.Name}, s.comparedRunbooks...), isManagedByPlan)
}

// planGrantsAccess reports whether the plan has a task that grants this kind of access. A skipped task counts too, unless the
// user has selected only a part of the runbook.
func (s *session) planGrantsAccess(plan *engine.Plan, kind rights.Surveyor) bool {
	return slices.ContainsFunc(plan.Tasks, func(t engine.TaskPlan) bool {
		return slices.Contains(kind.Granting(), t.Module) && (t.Skipped == "" || s.coversWholeRunbook())
	})
}

// surveyAccess runs the surveys of all modules in parallel, over the connections conns.
//
// A survey normally ignores a kind of access that the site never declares.
// If alwaysListed returns true for a kind, the survey of a Proxmox VE node lists that kind anyway.
func (s *session) surveyAccess(
	ctx context.Context, conns map[string]transport.Conn, plannedRunbooks []string, alwaysListed func(rights.Surveyor) bool,
) []rights.Right {
	ctx, cancel := context.WithTimeout(ctx, surveyWithin)
	defer cancel()
	var questions []accessQuestion
	for _, m := range s.c.Modules.All() {
		kind, ok := m.NewArgs().(rights.Surveyor)
		if !ok {
			continue
		}
		perHost := m.Spec().Scope == module.PerHost
		for _, host := range s.hostsToSurvey(conns, perHost) {
			questions = append(questions, accessQuestion{kind, perHost, rights.Survey{
				Host: host, Conn: transport.ReadOnly(conns[host.Name]), Inventory: s.doc.Site,
				Declared: s.doc.Tasks(plannedRunbooks...), Everything: host.Node != nil && alwaysListed(kind),
			}})
		}
	}
	parallel := iter.Mapper[accessQuestion, []rights.Right]{MaxGoroutines: surveysAtOnce}
	found := parallel.Map(questions, func(q *accessQuestion) []rights.Right { return q.ask(ctx, s.c.Secrets.Redact) })
	return rights.List(found...)
}

// hostsToSurvey returns all connected hosts for access that exists per host, such as SSH keys. For access that a cluster
// shares, such as API tokens, it returns the first connected node of each cluster.
func (s *session) hostsToSurvey(conns map[string]transport.Conn, perHost bool) (hosts []inventory.Host) {
	coveredClusters := map[string]bool{}
	for _, host := range s.doc.Site.Hosts {
		isFirstNode := host.Node != nil && !coveredClusters[host.Cluster]
		if conns[host.Name] != nil && (perHost || isFirstNode) {
			coveredClusters[host.Cluster] = true
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// accessQuestion is the survey of one module on one host.
type accessQuestion struct {
	kind    rights.Surveyor
	perHost bool
	rights.Survey
}

// ask runs the survey, and adds the place to each right. A failed read also becomes an entry, so that it is not taken for "none".
func (q accessQuestion) ask(ctx context.Context, redact func(string) string) []rights.Right {
	found, err := q.kind.Survey(ctx, q.Survey)
	if err != nil {
		found = []rights.Right{{Object: rights.Unread, Text: "not known: " + transport.Explain(err)}}
	}
	return lists.Map(found, func(r rights.Right) rights.Right {
		r.Cluster = q.Host.Cluster
		if q.perHost {
			r.Hosts = []string{q.Host.Name}
		}
		return r.Map(redact)
	})
}

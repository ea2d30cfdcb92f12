package controller

import (
	"context"
	"slices"
	"time"

	"github.com/sourcegraph/conc/iter"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A plan also lists undeclared access: rights that exist on the hosts although no task declares them, such as a
// forgotten SSH key. The search for such rights is a survey. Each module that can revoke one kind of access implements
// rights.Surveyor.

const (
	surveyWithin  = time.Minute
	surveysAtOnce = 32
)

// undeclaredAccess lists the access rights that exist on the plan's hosts but that no task declares. It only checks if
// the runbook manages access, or if the plan is for a drift check.
func (s *session) undeclaredAccess(ctx context.Context, plan *engine.Plan) []rights.Right {
	info := runbookInfo(s.doc, s.book.Name)
	isManagedByPlan := func(kind rights.Surveyor) bool {
		return slices.ContainsFunc(plan.Tasks, func(t engine.TaskPlan) bool {
			return slices.Contains(kind.Granting(), t.Module) && (t.Skipped == "" || s.coversWholeRunbook())
		})
	}
	managesAccess := slices.ContainsFunc(s.c.Modules.All(), func(m module.Module) bool {
		kind, ok := m.NewArgs().(rights.Surveyor)
		return ok && isManagedByPlan(kind)
	})
	if info.BuiltIn || s.req.Rehearsal || (!managesAccess && s.driftRunbooks == nil) {
		return nil
	}
	conns := map[string]transport.Conn{}
	for _, host := range s.doc.Site.Hosts {
		conn, reached := s.dialed.Load(host.Name)
		selected := len(s.req.Limit) == 0 || slices.Contains(s.req.Limit, host.Name)
		if reached && selected && (managesAccess || host.Node != nil) {
			conns[host.Name], _ = conn.(transport.Conn)
		}
	}
	return s.surveyAccess(ctx, conns, append([]string{s.book.Name}, s.driftRunbooks...), isManagedByPlan)
}

// surveyAccess asks every module that manages access for the undeclared rights, on each host or on one node per
// cluster. A failed read also becomes an entry of the result. running names the runbooks of this command. If everything
// returns true for a module, its survey includes the kinds of access of which the site declares none.
func (s *session) surveyAccess(
	ctx context.Context, conns map[string]transport.Conn, running []string, everything func(rights.Surveyor) bool,
) []rights.Right {
	ctx, cancel := context.WithTimeout(ctx, surveyWithin)
	defer cancel()
	var questions []accessQuestion
	for _, m := range s.c.Modules.All() {
		kind, ok := m.NewArgs().(rights.Surveyor)
		if !ok {
			continue
		}
		perHost, asked := m.Spec().Scope == module.PerHost, map[string]bool{}
		for _, host := range s.doc.Site.Hosts {
			firstNode := host.Node != nil && !asked[host.Cluster]
			if conns[host.Name] == nil || (!perHost && !firstNode) {
				continue
			}
			asked[host.Cluster] = true
			questions = append(questions, accessQuestion{kind, perHost, rights.Survey{
				Host: host, Conn: transport.ReadOnly(conns[host.Name]), Inventory: s.doc.Site,
				Declared: s.doc.Tasks(running...), Everything: host.Node != nil && everything(kind),
			}})
		}
	}
	ask := func(q *accessQuestion) []rights.Right { return q.ask(ctx, s.c.Secrets.Redact) }
	return rights.List(iter.Mapper[accessQuestion, []rights.Right]{MaxGoroutines: surveysAtOnce}.Map(questions, ask)...)
}

// accessQuestion is the survey of one module on one host.
type accessQuestion struct {
	kind    rights.Surveyor
	perHost bool
	rights.Survey
}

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
